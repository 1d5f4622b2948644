package strictyaml

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Issue is one thing in a document that is wrong, or that deserves a warning.
type Issue struct {
	File    string `json:"file"`
	Line    int    `json:"line"`           // from 1
	Column  int    `json:"column"`         // from 1, in characters
	Path    string `json:"path,omitempty"` // "spec.hosts[2].address"; "" for the document as a whole
	Message string `json:"message"`        // what is wrong
	Hint    string `json:"hint,omitempty"` // what would be right; may be ""
	Warning bool   `json:"warning"`
}

// String is one line: "file:line:column: path: message; hint".
func (i Issue) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s:%d:%d: ", i.File, i.Line, i.Column)
	if i.Warning {
		b.WriteString("warning: ")
	}
	if i.Path != "" {
		b.WriteString(i.Path + ": ")
	}
	b.WriteString(i.Message)
	if i.Hint != "" {
		b.WriteString("; " + i.Hint)
	}
	return b.String()
}

// Sorted orders issues by position. It reports an error inside an anchor once,
// however many aliases use the anchor.
func Sorted(issues []Issue) []Issue {
	out := slices.Clone(issues)
	slices.SortStableFunc(out, func(a, b Issue) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	return slices.CompactFunc(out, func(a, b Issue) bool {
		return a.File == b.File && a.Line == b.Line && a.Column == b.Column && a.Message == b.Message && a.Hint == b.Hint &&
			strings.TrimPrefix(a.Path, parent(a.Path)) == strings.TrimPrefix(b.Path, parent(b.Path))
	})
}
