package strictyaml

import (
	"errors"
	"fmt"

	"go.yaml.in/yaml/v4"

	"github.com/ha-install/ha-install/inventory/usertext"
)

// MaxSize bounds what is parsed; a thousand hosts with labels need a tenth of it.
const MaxSize = 1 << 20

// document returns the root node of the only YAML document in data. If there is
// none, it reports why and returns nil.
func document(s *Source, data []byte) *yaml.Node {
	if len(data) > MaxSize {
		s.decodeError(1, 1, "", fmt.Sprintf("the file has %d bytes", len(data)),
			fmt.Sprintf("an inventory is at most %d bytes: is it the right file?", MaxSize))
		return nil
	}
	var docs usertext.Documents
	text, err := usertext.Decode(data)
	if err == nil {
		docs, err = usertext.YAML(text)
	}
	faults, _ := docs.Pasted()
	if f, ok := errors.AsType[*usertext.Fault](err); ok {
		faults = append(faults, f)
	}
	for _, f := range faults {
		s.decodeError(f.Line, f.Column, "", f.Message, f.Hint)
	}
	switch {
	case len(faults) > 0: // the structure is not what the user sees, so other errors would mislead
		return nil
	case len(docs) == 0:
		s.decodeError(1, 1, "", "the file is empty", "write one with: ha-install init")
		return nil
	case len(docs) > 1:
		s.decodeError(docs[1].Line, docs[1].Column, "", "a second document",
			"one file is one cluster: remove it and the \"---\" before it")
	}
	return docs[0]
}

// ExplainLookalikes adds the cause to errors about text that looks right, and
// warns of such text where it passed validation.
func (s *Source) ExplainLookalikes() {
	if s.root == nil {
		return
	}
	docs, causes, refused := usertext.Documents{s.root}, map[mark]string{}, map[mark]bool{}
	docs.Scalars(func(n *yaml.Node, _ bool) {
		causes[mark{line: n.Line, column: n.Column}] = usertext.Lookalike(n.Value)
	})
	for i, issue := range s.Issues {
		if at := (mark{line: issue.Line, column: issue.Column}); causes[at] != "" && !issue.Warning && issue.File == s.file {
			s.Issues[i].Message += ": it contains " + causes[at]
			refused[at] = true
		}
	}
	_, values := docs.Pasted()
	for _, f := range values {
		if !refused[mark{line: f.Line, column: f.Column}] {
			s.Issues = append(s.Issues, Issue{File: s.file, Line: f.Line, Column: f.Column, Message: f.Message, Hint: f.Hint, Warning: true})
		}
	}
}
