package usertext

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// Documents are the root nodes of a YAML file's documents, without the empty ones.
type Documents []*yaml.Node

// YAML parses what Decode returned. The error is a *Fault. It also matches ErrTooLarge
// beyond UnpackedLimit or MaxObjects.
func YAML(text []byte) (Documents, error) {
	if err := printable(text); err != nil {
		return nil, err
	}
	var docs Documents
	size := expansion{anchors: map[*yaml.Node]int64{}}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for {
		var doc yaml.Node
		err := decoder.Decode(&doc)
		if errors.Is(err, io.EOF) {
			return docs, nil
		}
		if err != nil {
			return nil, syntaxFault(err, text)
		}
		if len(doc.Content) > 0 && doc.Content[0].ShortTag() != "!!null" {
			if err := size.check(doc.Content[0], len(docs)); err != nil {
				return nil, err
			}
			docs = append(docs, doc.Content[0])
		}
	}
}

// Scalars visits every key and value once, where it is written.
func (d Documents) Scalars(visit func(n *yaml.Node, key bool)) {
	for _, parent := range d {
		for i, n := range parent.Content {
			if n.Kind == yaml.ScalarNode {
				visit(n, parent.Kind == yaml.MappingNode && i%2 == 0)
			}
			Documents{n}.Scalars(visit)
		}
	}
}

// Pasted finds unquoted text that YAML reads differently from how it looks.
// In a key that changes the file's structure. In a value it may be intended.
func (d Documents) Pasted() (keys, values []*Fault) {
	d.Scalars(func(n *yaml.Node, key bool) {
		what := misleading(n.Value, key)
		switch {
		case what == "" || n.Style != 0:
		case key:
			keys = append(keys, &Fault{n.Line, n.Column, "YAML reads " + what + " as part of the key", retype})
		default:
			values = append(values, &Fault{n.Line, n.Column, "YAML reads " + what + " as part of the value",
				"retype it, or put the value in plain quotation marks if you mean it"})
		}
	})
	return keys, values
}

// misleading names a character that stands where YAML's own punctuation or a space would.
func misleading(text string, key bool) string {
	first, _ := utf8.DecodeRuneInString(text)
	if name := lookalike(first); name != "" {
		return name
	}
	for i, r := range text {
		last := i+utf8.RuneLen(r) == len(text)
		if hidden(r) && (key || last || text[:i] == "-" || strings.HasSuffix(text[:i], ":") || !strings.Contains(text, " ")) {
			return lookalike(r)
		}
	}
	return ""
}

// Joined finds two files pasted into one document, by a top-level key that
// repeats. Kubernetes' readers silently keep the last. It is nil when none repeats.
func (d Documents) Joined() *Fault {
	for _, root := range d {
		first := map[string]int{}
		for i := 0; root.Kind == yaml.MappingNode && i < len(root.Content); i += 2 {
			key := root.Content[i]
			if line, twice := first[key.Value]; twice {
				return &Fault{key.Line, key.Column, fmt.Sprintf("this key repeats that of line %d, and hides it", line),
					"if two files were joined, separate them"}
			}
			first[key.Value] = key.Line
		}
	}
	return nil
}
