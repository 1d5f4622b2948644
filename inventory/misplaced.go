package inventory

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/ha-install/ha-install/inventory/usertext"
)

// extension says whether a key is the user's own, as in Compose files.
func extension(name string) bool { return strings.HasPrefix(strings.ToLower(name), "x-") }

// shortCNI reads spec.cni as spec.network.cni. The rest must be decoded first.
func (d *decoder) shortCNI(e entry, into *CNI) {
	const path = "spec.network.cni"
	switch {
	case resolve(e.value).ShortTag() == "!!null":
	case d.given(path):
		d.decodeError(e.key.Line, e.key.Column, "spec.cni",
			fmt.Sprintf("another name for %s, which is given too (line %d)", path, d.locate(path).line),
			"move these fields there and remove spec.cni")
	default:
		d.recordPosition(e, path)
		d.value(e.value, reflect.ValueOf(into).Elem(), path)
	}
}

// unknown reports a key that the section does not have. The field that was
// probably meant is then not reported missing as well.
func (d *decoder) unknown(e entry, path string, names []string, all []entry) {
	hint := "known here: " + strings.Join(names, ", ")
	near, places := nearest(e.name, names), placesOf(e.name, path)
	switch {
	case extension(e.name):
		hint = "keys that begin with x- belong at the top level"
	case near != "" && !slices.ContainsFunc(all, func(e entry) bool { return e.name == near }):
		hint = "did you mean " + near + "?"
		d.broken[child(path, near)] = true
	case path == "" && e.value.Anchor != "":
		hint = "to hold an anchor, call it " + quote("x-"+e.name)
	case len(places) > 0 && usertext.Fold(near) != usertext.Fold(e.name):
		hint = "it belongs at " + strings.Join(places, " or ")
	case near != "":
		hint = "did you mean " + near + "?"
	}
	d.decodeError(e.key.Line, e.key.Column, child(path, e.name), "unknown field", hint)
}

// placesOf lists the fields of that name that are closest to the section.
func placesOf(name, section string) []string {
	var places []string
	from, best := strings.Split(withoutIndexes(section), "."), math.MaxInt
	for _, path := range fieldPaths()[usertext.Fold(name)] {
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

// fieldPaths has the path of every field of an inventory, by its folded name.
var fieldPaths = sync.OnceValue(func() map[string][]string {
	paths := map[string][]string{}
	var walk func(t reflect.Type, path string)
	walk = func(t reflect.Type, path string) {
		switch t.Kind() {
		case reflect.Pointer:
			walk(t.Elem(), path)
		case reflect.Slice:
			walk(t.Elem(), path+"[]")
		case reflect.Struct:
			fields := fieldsOf(t)
			for _, name := range fieldNames(t) {
				paths[usertext.Fold(name)] = append(paths[usertext.Fold(name)], child(path, name))
				walk(t.Field(fields[name]).Type, child(path, name))
			}
		}
	}
	walk(reflect.TypeFor[Cluster](), "")
	return paths
})
