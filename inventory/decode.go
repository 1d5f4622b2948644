package inventory

import (
	"fmt"
	"reflect"

	"go.yaml.in/yaml/v4"
)

// Limits on alias expansion. A recursive alias hits maxDepth.
const (
	maxDepth = 64
	maxNodes = 200_000
)

// decoder strictly decodes YAML nodes into Go values. It continues after an error.
type decoder struct {
	*source
	nodes     int
	depth     int
	overLimit bool   // a limit was reached and reported
	cni       *entry // spec.cni, if it was written
}

// decode fills c and reports whether the result is worth validating.
func decode(s *source, root *yaml.Node, c *Cluster) bool {
	d := &decoder{source: s}
	d.marks[""] = mark{line: root.Line, column: root.Column}
	d.value(root, reflect.ValueOf(c).Elem(), "")
	if d.cni != nil {
		d.shortCNI(*d.cni, &c.Spec.Network.CNI)
	}
	return root.Kind == yaml.MappingNode && !d.overLimit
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
		if !d.hasError(path) {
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
		panic("inventory: no decoding into " + v.Type().String())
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
		d.wrongType(n, path, "a section with "+firstNames(fieldNames(v.Type())), "")
		return
	}
	fields := fieldsOf(v.Type())
	names := fieldNames(v.Type())
	entries := d.entries(n, path)
	for _, e := range entries {
		at := child(path, e.name)
		switch index, known := fields[e.name]; {
		case known:
			d.recordPosition(e, at)
			d.value(e.value, v.Field(index), at)
		case path == "" && extension(e.name): // checked where an alias uses it
		case at == "spec.cni":
			d.cni = &e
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
		at := child(path, e.name)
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
