package helm

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	valuesutil "helm.sh/helm/v4/pkg/chart/common/util"
	chart "helm.sh/helm/v4/pkg/chart/v2"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
)

// Violation is a value that a chart's schema rejects.
type Violation struct {
	Path    []string // keys and indexes; empty for the values as a whole
	Message string   // never quotes a text, which may be a password
	// Unchecked means that only a rendering can tell, because the schema needs a download.
	Unchecked bool
}

// Violations checks the values as a rendering does, but offline. Helm's own check gives only a text,
// from which no line can be found.
func (c Chart) Violations() ([]Violation, error) {
	loaded, values, err := c.load()
	if err != nil {
		return nil, err
	}
	if err := chartutil.ProcessDependencies(loaded, values); err != nil {
		return nil, err
	}
	if values, err = valuesutil.CoalesceValues(loaded, values); err != nil {
		return nil, err
	}
	return violations(loaded, values, nil), nil
}

func violations(c *chart.Chart, values map[string]any, at []string) (all []Violation) {
	if c.Schema != nil {
		err := validate(c.Schema, values)
		if rejected, is := errors.AsType[*jsonschema.ValidationError](err); is {
			all = causes(rejected, at)
		} else if _, remote := errors.AsType[*jsonschema.LoadURLError](err); remote {
			all = []Violation{{at, "the schema of the chart " + c.Name() + " refers to another file, so the values are not checked here", true}}
		} else if err != nil {
			all = []Violation{{Path: at, Message: fmt.Sprintf("the schema of the chart %s is not valid: %v", c.Name(), err)}}
		}
	}
	for _, sub := range c.Dependencies() {
		if own, is := values[sub.Name()].(map[string]any); is {
			all = append(all, violations(sub, own, append(slices.Clone(at), sub.Name()))...)
		}
	}
	return all
}

func validate(schema []byte, values map[string]any) error {
	const name = "file:///values.schema.json" // as in Helm
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(schema))
	if err != nil {
		return err
	}
	compiler := jsonschema.NewCompiler()
	compiler.UseLoader(jsonschema.SchemeURLLoader{})
	if err := compiler.AddResource(name, document); err != nil {
		return err
	}
	compiled, err := compiler.Compile(name)
	if err != nil {
		return err
	}
	return compiled.Validate(values)
}

// causes returns one Violation for each mistake below an error.
func causes(e *jsonschema.ValidationError, at []string) (all []Violation) {
	path := slices.Concat(at, e.InstanceLocation)
	var why string
	switch k := e.ErrorKind.(type) {
	case *kind.Schema, *kind.Group, *kind.Reference, *kind.AllOf:
		for _, cause := range e.Causes {
			all = append(all, causes(cause, at)...)
		}
		return all
	case *kind.AdditionalProperties:
		for _, key := range slices.Sorted(slices.Values(k.Properties)) {
			all = append(all, Violation{Path: append(slices.Clone(path), key), Message: "the chart's schema has no such value"})
		}
		return all
	case *kind.Pattern:
		why = "want a text that matches " + k.Want
	case *kind.Format:
		why = "want the format " + k.Want
	default: // the library prints "at '/path': why"
		_, why, _ = strings.Cut((&jsonschema.ValidationError{ErrorKind: k}).Error(), ": ")
	}
	return []Violation{{Path: path, Message: "the chart's schema rejects it: " + why}}
}
