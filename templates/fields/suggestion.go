package fields

import (
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	kjson "sigs.k8s.io/json"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// suggestion returns "; did you mean maxPods?" for the error about an unknown field below t. It
// considers only the fields of the same object, and returns "" if none is near.
func suggestion(t reflect.Type, err error) string {
	unknown, ok := errors.AsType[kjson.FieldError](err)
	if !ok {
		return ""
	}
	for step := range strings.SplitSeq(unknown.FieldPath(), ".") {
		name, _, _ := strings.Cut(step, "[")
		known := jsonFields(t)
		if t = known[name]; t != nil {
			continue
		}
		if near := strictyaml.Nearest(name, slices.Sorted(maps.Keys(known))); near != "" {
			return "; did you mean " + near + "?"
		}
		break
	}
	return ""
}

// jsonFields returns the fields of a struct, or of the struct that a list or pointer holds.
func jsonFields(t reflect.Type) map[string]reflect.Type {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	known := map[string]reflect.Type{}
	for i := 0; t.Kind() == reflect.Struct && i < t.NumField(); i++ {
		switch name, _, _ := strings.Cut(t.Field(i).Tag.Get("json"), ","); {
		case name == "" && t.Field(i).Anonymous:
			maps.Copy(known, jsonFields(t.Field(i).Type))
		case name != "" && name != "-":
			known[name] = t.Field(i).Type
		}
	}
	return known
}
