package helm

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/strvals"
)

// setSyntax matches what helm --set reads beyond dots: an index, or an escaped character.
var setSyntax = regexp.MustCompile(`\[[0-9]+\]|\\`)

// Set returns the layer that puts texts at their paths, as helm --set-string does after the files of values. It is nil without texts.
func Set(files [][]byte, texts map[string]string) (layer map[string]any, _ error) {
	paths := slices.Sorted(maps.Keys(texts))
	// A layer replaces a list as a whole, so it must repeat the other items.
	if slices.ContainsFunc(paths, setSyntax.MatchString) {
		for _, text := range files {
			values, err := loader.LoadValues(bytes.NewReader(text))
			if err != nil {
				return nil, err
			}
			layer = Merge(layer, values)
		}
	}
	for _, path := range paths {
		var err error
		if layer, err = set(layer, path, texts[path]); err != nil {
			return nil, fmt.Errorf("cannot set %s: %w", path, err)
		}
	}
	return layer, nil
}

func set(values map[string]any, path, text string) (map[string]any, error) {
	if setSyntax.MatchString(path) { // like --set-file, this takes the text as it is, with its commas and backslashes
		return values, strvals.ParseIntoFile(path+"=-", values, func([]rune) (any, error) { return text, nil })
	}
	keys := strings.Split(path, ".")
	layer := map[string]any{keys[len(keys)-1]: text}
	for _, key := range slices.Backward(keys[:len(keys)-1]) {
		layer = map[string]any{key: layer}
	}
	return Merge(values, layer), nil
}

// ValueAt returns the value at a path as Set reads it, or nil.
func ValueAt(values map[string]any, path string) any {
	trail, err := set(map[string]any{}, path, "")
	if err != nil {
		return nil
	}
	return follow(trail, values)
}

// follow descends into value along the only branch that trail has.
func follow(trail, value any) any {
	switch t := trail.(type) {
	case map[string]any:
		fields, _ := value.(map[string]any)
		for key := range t {
			return follow(t[key], fields[key])
		}
	case []any:
		if items, _ := value.([]any); len(items) >= len(t) {
			return follow(t[len(t)-1], items[len(t)-1])
		}
	case string:
		return value
	}
	return nil
}
