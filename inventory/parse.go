package inventory

import (
	"crypto/sha256"
	"encoding/hex"
)

// Parse strictly decodes an inventory, fills in defaults and validates it. The
// error is an *Errors that lists every problem with its position in file.
// Parse returns the warnings even when there are errors.
func Parse(file string, data []byte) (*Cluster, []Issue, error) {
	s := newSource(file)
	sum := sha256.Sum256(data)
	c := &Cluster{source: s, sum: hex.EncodeToString(sum[:])}
	root := document(s, data)
	if root != nil && decode(s, root, c) && !isOtherKind(s, c) {
		setDefaults(s, c)
		validate(s, c)
	} else {
		c = nil
	}
	if root != nil {
		explainLookalikes(s, root)
	}
	var problems, warnings []Issue
	for _, issue := range s.issues {
		if issue.Warning {
			warnings = append(warnings, issue)
		} else {
			problems = append(problems, issue)
		}
	}
	warnings = Sorted(warnings)
	if len(problems) > 0 {
		return nil, warnings, &Errors{Issues: Sorted(problems), Read: c}
	}
	return c, warnings, nil
}

// isOtherKind reports whether the document has another apiVersion or kind. If so,
// it drops the issues about the content, which would be noise.
func isOtherKind(s *source, c *Cluster) bool {
	wrong := false
	expect := func(path, got, want string) {
		switch {
		case s.hasError(path):
		case got == "":
			s.issues = append(s.issues, s.issue(path, "missing", "write "+path+": "+want))
		case got != want:
			s.issues = append(s.issues, s.issue(path, quote(got)+" is not an ha-install inventory", "want "+want))
			wrong = true
		}
	}
	expect("apiVersion", c.APIVersion, APIVersion)
	expect("kind", c.Kind, Kind)
	if wrong {
		kept := s.issues[:0]
		for _, issue := range s.issues {
			if issue.Path == "apiVersion" || issue.Path == "kind" || issue.Path == "" {
				kept = append(kept, issue)
			}
		}
		s.issues = kept
	}
	return wrong
}
