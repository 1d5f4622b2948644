package strictyaml

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory/usertext"
)

// extension says whether a key is the user's own, as in Compose files.
func extension(name string) bool { return strings.HasPrefix(strings.ToLower(name), "x-") }

// alias reads a field that was written under its other name. The rest must be decoded first.
func (d *decoder) alias(written string, e entry, root reflect.Value) {
	path := d.format.Aliases[written]
	switch {
	case resolve(e.value).ShortTag() == "!!null":
	case d.Given(path):
		d.decodeError(e.key.Line, e.key.Column, written,
			fmt.Sprintf("another name for %s, which is given too (line %d)", path, d.Line(path)),
			"move these fields there and remove "+written)
	default:
		for name := range strings.SplitSeq(path, ".") {
			root = root.Field(FieldsOf(root.Type())[name])
		}
		d.recordPosition(e, path)
		d.value(e.value, root, path)
	}
}

// unknown reports a key that the section does not have. The field that was
// probably meant is then not reported missing as well.
func (d *decoder) unknown(e entry, path string, names []string, all []entry) {
	hint := "known here: " + strings.Join(names, ", ")
	near, places := cmp.Or(Nearest(e.name, names), d.synonym(e.name, names)), d.placesOf(e.name, path)
	switch own := d.format.Hints[withoutIndexes(Child(path, e.name))]; {
	case own != "":
		hint = own
	case extension(e.name):
		hint = "keys that begin with x- belong at the top level"
	case near != "" && !slices.ContainsFunc(all, func(e entry) bool { return e.name == near }):
		hint = "did you mean " + near + "?"
		d.broken[Child(path, near)] = true
	case path == "" && e.value.Anchor != "":
		hint = "to hold an anchor, call it " + Quote("x-"+e.name)
	case len(places) > 0 && usertext.Fold(near) != usertext.Fold(e.name):
		hint = "it belongs at " + strings.Join(places, " or ")
	case near != "":
		hint = "did you mean " + near + "?"
	}
	d.decodeError(e.key.Line, e.key.Column, Child(path, e.name), "unknown field", hint)
}

// synonym returns the field of a section that is also known by name, or "".
func (d *decoder) synonym(name string, names []string) string {
	for _, field := range d.format.Synonyms[usertext.Fold(name)] {
		if slices.Contains(names, field) {
			return field
		}
	}
	return ""
}

// commonNames could be fields of almost any section, and mean something else in each.
var commonNames = []string{"address", "host", "hosts", "key", "keep", "message", "mode", "name", "namespace", "port", "prefix", "source",
	"timeout", "to", "url", "user", "value", "version", "versions"}

// mayBeMisplaced reports whether a field that was written in a section may belong in the section at
// place. Wrong indentation moves any field outwards, or one level inwards. Beyond that, only a
// distinctive name suggests the same field, and never between the items of different lists.
func mayBeMisplaced(name, section, place string) bool {
	outwards := section == "" || strings.HasPrefix(place+".", section+".") || strings.HasPrefix(place, section+"[]")
	inwards := place == parent(section)
	list, _, inList := strings.Cut(place, "[]")
	return outwards || inwards || !slices.Contains(commonNames, usertext.Fold(name)) && (!inList || strings.HasPrefix(section, list+"[]"))
}

// placesOf lists the fields of that name that may be meant, and are closest to the section.
func (d *decoder) placesOf(name, section string) []string {
	var places []string
	from, best := strings.Split(withoutIndexes(section), "."), math.MaxInt
	for _, path := range d.paths()[usertext.Fold(name)] {
		if !mayBeMisplaced(name, withoutIndexes(section), parent(path)) {
			continue
		}
		to, shared := strings.Split(parent(path), "."), 0
		for shared < min(len(from), len(to)) && from[shared] == to[shared] {
			shared++
		}
		switch steps := len(from) + len(to) - 2*shared; {
		case steps < best:
			places, best = []string{path}, steps
		case steps == best:
			places = append(places, path)
		}
	}
	return places
}

// fieldPaths returns the path of every field below root, by its folded name.
func fieldPaths(root reflect.Type) map[string][]string {
	paths := map[string][]string{}
	var walk func(t reflect.Type, path string)
	walk = func(t reflect.Type, path string) {
		switch t.Kind() {
		case reflect.Pointer:
			walk(t.Elem(), path)
		case reflect.Slice:
			walk(t.Elem(), path+"[]")
		case reflect.Struct:
			fields := FieldsOf(t)
			for _, name := range FieldNames(t) {
				paths[usertext.Fold(name)] = append(paths[usertext.Fold(name)], Child(path, name))
				walk(t.Field(fields[name]).Type, Child(path, name))
			}
		}
	}
	walk(root, "")
	return paths
}
