package inventory

import (
	"crypto/sha256"
	"encoding/hex"
	"reflect"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// Parse strictly decodes an inventory, fills in defaults and validates it. The
// error is an *Errors that lists every problem with its position in file.
// Parse returns the warnings even when there are errors.
func Parse(file string, data []byte) (*Cluster, []Issue, error) { return ParseWith(file, data, nil) }

// ParseWith is Parse for an inventory that may have spec.hostsFrom.
func ParseWith(file string, data []byte, list Lister) (*Cluster, []Issue, error) {
	s := strictyaml.NewSource(file)
	sum := sha256.Sum256(data)
	c := &Cluster{source: s, sum: hex.EncodeToString(sum[:])}
	format := strictyaml.Format{
		Spellings: spellings, Synonyms: synonyms, Hints: unknownFieldHints,
		Aliases: map[string]string{"spec.cni": "spec.network.cni"}, Multiline: reflect.TypeFor[Lines](),
	}
	if strictyaml.Decode(s, data, format, c) && !isOtherKind(s, c) {
		v := &validator{Source: s, c: c}
		v.expandRanges()
		v.addListedHosts(list)
		v.joinGroups()
		v.labelZones()
		setDefaults(s, c)
		validate(s, c)
	} else {
		c = nil
	}
	s.ExplainLookalikes()
	var problems, warnings []Issue
	for _, issue := range s.Issues {
		if issue.Warning {
			warnings = append(warnings, issue)
		} else {
			problems = append(problems, issue)
		}
	}
	warnings = strictyaml.Sorted(warnings)
	if len(problems) > 0 {
		return nil, warnings, &Errors{Issues: strictyaml.Sorted(problems), Read: c}
	}
	return c, warnings, nil
}

// isOtherKind reports whether the document has another apiVersion or kind. If so,
// it drops the issues about the content, which would be noise.
func isOtherKind(s *strictyaml.Source, c *Cluster) bool {
	wrong := false
	expect := func(path, got, want string) {
		switch {
		case s.HasError(path):
		case got == "":
			s.Issues = append(s.Issues, s.Issue(path, "missing", "write "+path+": "+want))
		case got != want:
			s.Issues = append(s.Issues, s.Issue(path, strictyaml.Quote(got)+" is not an ha-install inventory", "want "+want))
			wrong = true
		}
	}
	expect("apiVersion", c.APIVersion, APIVersion)
	expect("kind", c.Kind, Kind)
	if wrong {
		kept := s.Issues[:0]
		for _, issue := range s.Issues {
			if issue.Path == "apiVersion" || issue.Path == "kind" || issue.Path == "" {
				kept = append(kept, issue)
			}
		}
		s.Issues = kept
	}
	return wrong
}
