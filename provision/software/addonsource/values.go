package addonsource

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/strictyaml"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/software/helm"
)

// valuesFile is the file of a chart's values. Its zero value is that of an addon without one.
type valuesFile struct {
	text      []byte
	documents usertext.Documents
	// summed goes into the addon's digest.
	summed    []byte
	encrypted bool
}

func (l Loader) readValues(a inventory.Addon) (valuesFile, error) {
	if a.ValuesFile == "" {
		return valuesFile{}, nil
	}
	data, err := usertext.ValuesLimit.ReadFile(l.Path(a.ValuesFile))
	if err != nil {
		return valuesFile{}, err
	}
	data, encrypted, err := decrypted(l.Path(a.ValuesFile), data)
	if err != nil {
		return valuesFile{}, err
	}
	f, err := decodeValues(data)
	if f.encrypted = encrypted; err != nil {
		return f, fmt.Errorf("%s: %w", a.ValuesFile, err)
	}
	return f, nil
}

func decodeValues(data []byte) (f valuesFile, err error) {
	if f.text, err = usertext.Decode(data); err != nil {
		return f, err
	}
	// A file that Helm read right keeps its digest, or its release would be upgraded for nothing.
	if f.summed = data; !bytes.Equal(f.text, bytes.ReplaceAll(bytes.TrimPrefix(data, []byte("\ufeff")), []byte("\r\n"), []byte("\n"))) {
		f.summed = f.text
	}
	var syntax error
	if f.documents, syntax = usertext.YAML(f.text); errors.Is(syntax, usertext.ErrTooLarge) {
		return f, syntax
	}
	if fault := f.documents.Ciphertext(); fault != nil {
		return f, fault
	}
	for _, n := range f.documents {
		var values any
		if n.Decode(&values) == nil { // if not, Helm says why
			redact.AddFields(values)
		}
	}
	// Helm decides what is valid. Our parser adds the cause and the line.
	if err = helm.CheckValues(f.text); err == nil {
		return f, nil
	}
	if fault := templateIn(f.text, helm.CheckValues); fault != nil {
		return f, fault
	}
	if i := slices.IndexFunc(f.documents, func(n *yaml.Node) bool { return n.Kind != yaml.MappingNode }); i >= 0 {
		return f, &usertext.Fault{Line: f.documents[i].Line, Message: "the values are not a mapping", Hint: `want lines such as "name: value"`}
	}
	return f, cmp.Or(syntax, err)
}

// doubts are what Helm accepts, but reads differently from how it looks.
func (f valuesFile) doubts() []*usertext.Fault {
	keys, values := f.documents.Pasted()
	if joined := f.documents.Joined(); joined != nil {
		values = append(values, joined)
	}
	return append(keys, values...)
}

// find returns where the file has a path, and how many of its steps it has. The last document wins.
func (f valuesFile) find(path []string) (at *yaml.Node, steps int) {
	for _, n := range f.documents {
		for depth, step := range path {
			var key *yaml.Node
			if key, n = child(n, step); n == nil {
				break
			}
			if depth+1 >= steps {
				at, steps = key, depth+1
			}
		}
	}
	return at, steps
}

func child(n *yaml.Node, step string) (key, value *yaml.Node) {
	n = cmp.Or(n.Alias, n)
	for i, inner := range n.Content {
		if n.Kind == yaml.SequenceNode && strconv.Itoa(i) == step {
			key, value = inner, inner
		} else if n.Kind == yaml.MappingNode && i%2 == 0 && inner.Value == step {
			key, value = inner, n.Content[i+1]
		}
	}
	return key, value
}

// inlinePath spells a path as the inventory's issues do, and counts the steps that the values have.
func inlinePath(value any, path []string) (spelled string, steps int) {
	spelled = "values"
	for _, step := range path {
		fields, _ := value.(map[string]any)
		items, _ := value.([]any)
		i, err := strconv.Atoi(step)
		has := err == nil && i >= 0 && i < len(items)
		if has {
			spelled, value = spelled+"["+step+"]", items[i]
		} else {
			spelled = strictyaml.Child(spelled, step)
			value, has = fields[step]
		}
		if has {
			steps++
		}
	}
	return spelled, steps
}

// Validate finds what is wrong or doubtful in the addon at a field of the inventory, without a download. Each
// issue has the line of its value. The error is about a file that cannot be read at all.
func (l Loader) Validate(c *inventory.Cluster, field string, a inventory.Addon) (issues []inventory.Issue, err error) {
	if path, fault := inlineCiphertext(a.Values); fault != nil {
		return []inventory.Issue{c.Issue(field+"."+path, fault.Message, hintInline)}, nil
	}
	s := &Source{Addon: a}
	if a.IsURL() {
		s.valuesFile, err = l.readValues(a)
	} else {
		s, err = l.Read(a, l.Path(a.Source()))
	}
	if errors.Is(err, errNoSecret) {
		issue := c.Issue(field, "not checked: "+strings.ReplaceAll(err.Error(), "\n", "; "), "plan and apply need it")
		issue.Warning = true
		return []inventory.Issue{issue}, nil
	} else if err != nil {
		return nil, err
	}
	issues = append(s.doubts, warningsIn(a.ValuesFile, s.valuesFile.doubts())...)
	if a.IsURL() {
		return issues, nil
	}
	rejected, err := s.SchemaIssues(c, field)
	return append(issues, rejected...), err
}

// SchemaIssues returns the values that a chart's schema rejects, each with its line. field is that of the addon.
func (s *Source) SchemaIssues(c *inventory.Cluster, field string) (issues []inventory.Issue, err error) {
	a := s.Addon
	if a.Chart == "" || a.SkipSchema {
		return nil, nil
	}
	violations, err := s.chart().Violations()
	for _, v := range violations {
		path, inline := inlinePath(a.Values, v.Path)
		issue := c.Issue(field+"."+path, v.Message, "see the chart's values.yaml")
		if at, steps := s.valuesFile.find(v.Path); steps > inline {
			issue.File, issue.Line, issue.Column = a.ValuesFile, at.Line, at.Column
		}
		if v.Unchecked {
			issue.Warning, issue.Hint = true, "plan and apply check them"
		}
		issues = append(issues, issue)
	}
	return issues, err
}

func warningsIn(file string, faults []*usertext.Fault) (issues []inventory.Issue) {
	for _, f := range faults {
		issues = append(issues, inventory.Issue{File: file, Line: f.Line, Column: f.Column, Message: f.Message, Hint: f.Hint, Warning: true})
	}
	return issues
}
