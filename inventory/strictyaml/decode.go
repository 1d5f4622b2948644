// Package strictyaml decodes one YAML document into a struct. It reports every mistake with its
// line, and remembers where each value was written for the checks that follow.
package strictyaml

import (
	"fmt"
	"reflect"
	"sync"

	"go.yaml.in/yaml/v4"
)

// Limits on alias expansion. A recursive alias hits maxDepth.
const (
	maxDepth = 64
	maxNodes = 200_000
)

// Format is what a document may hold beyond the fields of its struct.
type Format struct {
	// Spellings turn what people type into one form, by path without indexes: "hosts[].role".
	Spellings map[string]func(string) string
	// Aliases maps other names of sections to their paths.
	Aliases map[string]string
	// Multiline is the only string type that may hold line breaks.
	Multiline reflect.Type
	// Synonyms maps names that people guess, in lower case and without "-" and "_", to the fields
	// that they may mean. An unknown field's hint names the first one that its section has.
	Synonyms map[string][]string
	// Hints explain unknown fields that have no counterpart, by path without indexes.
	Hints map[string]string
}

// decoder strictly decodes YAML nodes into Go values. It continues after an error.
type decoder struct {
	*Source
	format    Format
	paths     func() map[string][]string // see fieldPaths
	nodes     int
	depth     int
	overLimit bool             // a limit was reached and reported
	aliased   map[string]entry // by the name that was written
}

// Decode fills into from data, and reports whether the result is worth validating.
func Decode[T any](s *Source, data []byte, format Format, into *T) bool {
	if s.root = document(s, data); s.root == nil {
		return false
	}
	v := reflect.ValueOf(into).Elem()
	d := &decoder{Source: s, format: format, aliased: map[string]entry{}}
	d.paths = sync.OnceValue(func() map[string][]string { return fieldPaths(v.Type()) })
	d.marks[""] = mark{line: s.root.Line, column: s.root.Column}
	d.value(s.root, v, "")
	for written, e := range d.aliased {
		d.alias(written, e, v)
	}
	return s.root.Kind == yaml.MappingNode && !d.overLimit
}

// enter counts a node. It returns false at a limit; the caller must then skip the node.
func (d *decoder) enter(n *yaml.Node, path string) bool {
	d.nodes++
	d.depth++
	if d.overLimit {
		return false
	}
	if d.depth > maxDepth || d.nodes > maxNodes {
		d.overLimit = true
		d.decodeError(n.Line, n.Column, "", "too deep or too large once aliases are expanded",
			"does an alias (*name) contain itself?")
	}
	return !d.overLimit
}

func (d *decoder) leave() { d.depth-- }

// value decodes n into v. A null leaves v unset.
func (d *decoder) value(n *yaml.Node, v reflect.Value, path string) {
	if !d.enter(n, path) {
		return
	}
	defer d.leave()
	n = resolve(n)
	if n.ShortTag() == "!!null" {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		p := reflect.New(v.Type().Elem())
		d.value(n, p.Elem(), path)
		if !d.HasError(path) {
			v.Set(p)
		}
	case reflect.Struct:
		d.object(n, v, path)
	case reflect.Slice:
		d.list(n, v, path)
	case reflect.Map:
		d.mapping(n, v, path)
	case reflect.String:
		d.text(n, v, path)
	case reflect.Int:
		d.number(n, v, path)
	case reflect.Bool:
		d.boolean(n, v, path)
	default:
		panic("strictyaml: no decoding into " + v.Type().String())
	}
}

// resolve follows an alias to what it names.
func resolve(n *yaml.Node) *yaml.Node {
	for n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	return n
}

func (d *decoder) object(n *yaml.Node, v reflect.Value, path string) {
	if n.Kind != yaml.MappingNode {
		d.wrongType(n, path, "a section with "+firstNames(FieldNames(v.Type())), "")
		return
	}
	fields := FieldsOf(v.Type())
	names := FieldNames(v.Type())
	entries := d.entries(n, path)
	for _, e := range entries {
		at := Child(path, e.name)
		switch index, known := fields[e.name]; {
		case known:
			d.recordPosition(e, at)
			d.value(e.value, v.Field(index), at)
		case path == "" && extension(e.name): // checked where an alias uses it
		case d.format.Aliases[at] != "":
			d.aliased[at] = e
		default:
			d.unknown(e, path, names, entries)
		}
	}
}

func (d *decoder) list(n *yaml.Node, v reflect.Value, path string) {
	if n.Kind != yaml.SequenceNode {
		hint := ""
		if n.Kind == yaml.ScalarNode {
			hint = "for one item: [" + scalarText(n) + "]"
		}
		d.wrongType(n, path, "a list", hint)
		return
	}
	// Not nil even when empty: "taints: []" says "none", no taints says "the default".
	v.Set(reflect.MakeSlice(v.Type(), 0, len(n.Content)))
	for i, item := range n.Content {
		at := fmt.Sprintf("%s[%d]", path, i)
		d.marks[at] = mark{line: item.Line, column: item.Column}
		element := reflect.New(v.Type().Elem()).Elem()
		if resolve(item).ShortTag() == "!!null" {
			d.decodeError(item.Line, item.Column, at, "an empty item", "fill it in or remove the \"-\"")
		}
		d.value(item, element, at)
		v.Set(reflect.Append(v, element))
	}
}

// mapping decodes map[string]string and map[string]any.
func (d *decoder) mapping(n *yaml.Node, v reflect.Value, path string) {
	if n.Kind != yaml.MappingNode {
		d.wrongType(n, path, "a section of keys and values", "")
		return
	}
	v.Set(reflect.MakeMap(v.Type()))
	for _, e := range d.entries(n, path) {
		at := Child(path, e.name)
		d.recordPosition(e, at)
		element := reflect.New(v.Type().Elem()).Elem()
		if element.Kind() == reflect.Interface {
			if raw := d.raw(e.value, at); raw != nil {
				element.Set(reflect.ValueOf(raw))
			}
		} else {
			d.value(e.value, element, at)
		}
		v.SetMapIndex(reflect.ValueOf(e.name), element)
	}
}

// recordPosition records a field's position: that of the value for a scalar, that of the
// key for a section or list.
func (d *decoder) recordPosition(e entry, path string) {
	m := mark{line: e.key.Line, column: e.key.Column}
	target := resolve(e.value)
	switch {
	case target.ShortTag() == "!!null":
		m.null = true
	case target.Kind == yaml.ScalarNode, e.value.Kind == yaml.AliasNode:
		m.line, m.column = e.value.Line, e.value.Column
	}
	d.marks[path] = m
}
