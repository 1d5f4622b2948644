package hostlist

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/ha-install/ha-install/inventory/usertext"
)

type kind int

const (
	scalar  kind = iota // text as written: 1.30 and 010 are not numbers
	mapping             // keys and fields
	list
	null
	encrypted // by Ansible Vault
)

// value is a part of a file in any of the formats. A nil *value is an absent one.
type value struct {
	kind   kind
	text   string
	keys   []string // in the file's order
	fields map[string]*value
	items  []*value
	place
	used bool // whether anything looked at it; the others are reported
	// repeats are the keys that hide an earlier one. Only a document's root has them.
	repeats []*value
}

type place struct {
	file string
	line int
}

func newMapping(at place) *value {
	return &value{kind: mapping, fields: map[string]*value{}, place: at}
}

func (v *value) is(k kind) bool { return v != nil && v.kind == k }

func (v *value) set(key string, field *value) {
	if v.fields[key] == nil {
		v.keys = append(v.keys, key)
	}
	v.fields[key] = field
}

// merge sets all fields of another mapping, which may be absent.
func (v *value) merge(from *value) {
	for _, key := range from.names() {
		v.set(key, from.fields[key])
	}
}

func (v *value) names() []string {
	if v == nil {
		return nil
	}
	return v.keys
}

// peek returns the value at a path of keys, or nil if it is absent or null.
func (v *value) peek(path ...string) *value {
	for _, key := range path {
		if v == nil {
			return nil
		}
		v = v.fields[key]
	}
	if v.is(null) {
		return nil
	}
	return v
}

// get is peek for a value that is carried over.
func (v *value) get(path ...string) *value {
	for _, key := range path {
		if v = v.peek(key); v != nil {
			v.used = true
		}
	}
	return v
}

// first gets the first of the keys that is present.
func (v *value) first(keys ...string) *value {
	for _, key := range keys {
		if field := v.get(key); field != nil {
			return field
		}
	}
	return nil
}

// filled is first for keys whose values may be empty.
func (v *value) filled(keys ...string) *value {
	for _, key := range keys {
		if !v.peek(key).isEmpty() {
			return v.get(key)
		}
	}
	return nil
}

// elements returns a list's items. A single value counts as a list of one.
func (v *value) elements() []*value {
	switch {
	case v == nil:
		return nil
	case v.kind == list:
		return v.items
	}
	return []*value{v}
}

// plain returns a scalar's text, and "" for anything else.
func (v *value) plain() string {
	if !v.is(scalar) {
		return ""
	}
	return v.text
}

func (v *value) isTrue() bool {
	return slices.Contains([]string{"true", "yes", "on", "1"}, strings.ToLower(v.plain()))
}

// isEmpty reports whether leaving the value out loses nothing.
func (v *value) isEmpty() bool {
	return v == nil || v.kind != encrypted && v.text == "" && len(v.keys)+len(v.items) == 0
}

// maxDepth is far beyond the nesting of any real file.
const maxDepth = 64

func fault(line int, message, hint string) *usertext.Fault {
	return &usertext.Fault{Line: line, Column: 1, Message: message, Hint: hint}
}

// anchorName is in the parser's message about an unquoted password that begins with "*".
var anchorName = regexp.MustCompile(`anchor '.*'`)

// parseYAML returns the documents of a text. The error is a *usertext.Fault.
func parseYAML(file string, text []byte) ([]*value, error) {
	nodes, err := usertext.YAML(text)
	if f, is := errors.AsType[*usertext.Fault](err); is {
		f.Message = anchorName.ReplaceAllString(f.Message, "anchor")
	}
	if err != nil {
		return nil, err
	}
	c := &converter{file: file, done: map[*yaml.Node]*value{}}
	var documents []*value
	for _, n := range nodes {
		root := c.convert(n, 0)
		root.repeats, c.repeats = c.repeats, nil
		documents = append(documents, root)
	}
	return documents, c.err
}

// converter converts each node once, so that aliases cannot multiply a document.
type converter struct {
	file    string
	done    map[*yaml.Node]*value
	merged  int
	repeats []*value
	err     error
}

func (c *converter) convert(n *yaml.Node, depth int) *value {
	const maxMerged = 1_000_000
	for n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if v := c.done[n]; v != nil {
		return v
	}
	v := &value{place: place{c.file, n.Line}}
	switch {
	case c.err != nil:
	case depth > maxDepth || c.merged > maxMerged:
		c.err = fault(n.Line, "too deep or too large once aliases are expanded", "does an alias (*name) contain itself?")
	case n.Kind == yaml.MappingNode:
		v = c.mapping(n, depth)
	case n.Kind == yaml.SequenceNode:
		v.kind = list
		for _, item := range n.Content {
			v.items = append(v.items, c.convert(item, depth+1))
		}
	case n.Tag == "!vault":
		v.kind = encrypted
	case n.ShortTag() == "!!null":
		v.kind = null
	default:
		v.text = n.Value
	}
	c.done[n] = v
	return v
}

func (c *converter) mapping(n *yaml.Node, depth int) *value {
	v, written := newMapping(place{c.file, n.Line}), map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, field := n.Content[i], c.convert(n.Content[i+1], depth+1)
		if key.ShortTag() != "!!merge" {
			if n.Content[i+1].Kind != yaml.AliasNode {
				field.line = key.Line // a section begins below its key
			}
			name := c.convert(key, depth+1)
			if written[name.text] {
				c.repeats = append(c.repeats, name)
			}
			written[name.text] = true
			v.set(name.text, field)
			continue
		}
		for _, from := range field.elements() {
			c.merged += len(from.keys)
			for _, name := range from.keys {
				if v.fields[name] == nil {
					v.set(name, from.fields[name])
				}
			}
		}
	}
	return v
}

// jsonReader reads JSON with its line numbers. A YAML parser would reject some valid JSON.
type jsonReader struct {
	*json.Decoder
	text    []byte
	counted int64
	place
}

// parseJSON returns the only value of a text. The error is a *usertext.Fault that quotes nothing.
func parseJSON(file string, text []byte) (*value, error) {
	r := &jsonReader{Decoder: json.NewDecoder(bytes.NewReader(text)), text: text, place: place{file, 1}}
	r.UseNumber()
	v, err := r.value(0)
	if err == nil {
		if _, err = r.next(); errors.Is(err, io.EOF) {
			return v, nil
		}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, fault(r.line, "the JSON is cut off", "write the file again")
	}
	return nil, fault(r.line, "not valid JSON", "write the file again, with nothing but the tool's standard output")
}

func (r *jsonReader) next() (json.Token, error) {
	token, err := r.Token()
	r.line += bytes.Count(r.text[r.counted:r.InputOffset()], []byte("\n"))
	r.counted = r.InputOffset()
	return token, err
}

func (r *jsonReader) value(depth int) (*value, error) {
	token, err := r.next()
	switch {
	case err != nil:
		return nil, err
	case depth > maxDepth:
		return nil, errors.New("too deep")
	case token == nil:
		return &value{kind: null, place: r.place}, nil
	case token != json.Delim('{') && token != json.Delim('['):
		return &value{text: fmt.Sprint(token), place: r.place}, nil
	}
	v := newMapping(r.place)
	if token == json.Delim('[') {
		v.kind = list
	}
	for r.More() {
		var key json.Token
		if v.kind == mapping {
			if key, err = r.next(); err != nil {
				return nil, err
			}
		}
		inner, err := r.value(depth + 1)
		if err != nil {
			return nil, err
		}
		if name, named := key.(string); named {
			v.set(name, inner)
		} else {
			v.items = append(v.items, inner)
		}
	}
	_, err = r.next()
	return unwrapped(v), err
}

// unwrapped undoes how ansible-inventory writes special strings.
func unwrapped(v *value) *value {
	if v.fields["__ansible_vault"] != nil {
		return &value{kind: encrypted, place: v.place}
	}
	if text := v.fields["__ansible_unsafe"]; text != nil {
		return text
	}
	return v
}
