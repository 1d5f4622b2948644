package fields

import (
	"maps"
	"slices"
)

// Emptied returns the sorted paths at which Merge would drop a whole object or list of base,
// because raw has a null or an empty list there. YAML leaves such a null when somebody comments out
// the last item of a section.
func Emptied(base, raw map[string]any) (paths [][]string) {
	for _, key := range slices.Sorted(maps.Keys(raw)) {
		object, _ := base[key].(map[string]any)
		list, _ := base[key].([]any)
		if inner, nested := raw[key].(map[string]any); nested {
			for _, path := range Emptied(object, inner) {
				paths = append(paths, append([]string{key}, path...))
			}
		} else if isEmpty(raw[key]) && len(object)+len(list) > 0 {
			paths = append(paths, []string{key})
		}
	}
	return paths
}

func isEmpty(v any) bool {
	list, isList := v.([]any)
	return v == nil || isList && len(list) == 0
}

// Without returns a copy of m that lacks the value at path.
func Without(m map[string]any, path []string) map[string]any {
	out := maps.Clone(m)
	if inner, nested := m[path[0]].(map[string]any); nested && len(path) > 1 {
		out[path[0]] = Without(inner, path[1:])
	} else if len(path) == 1 {
		delete(out, path[0])
	}
	return out
}
