package fields

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

func randomObject(random *rand.Rand, depth int, empties bool) map[string]any {
	object := map[string]any{}
	for _, key := range []string{"a", "b", "c"} { // a key has one type everywhere
		switch n := random.IntN(4); {
		case n == 0 && empties:
			object[key] = []any{nil, []any{}}[random.IntN(2)]
		case n == 1 && empties:
		case key == "a":
			object[key] = []any{map[string]any{"name": string(rune('k' + random.IntN(3)))}}
		case depth > 0:
			object[key] = randomObject(random, depth-1, empties)
		}
	}
	return object
}

// keeps reports whether merged has every key and list item of base.
func keeps(merged, base any) bool {
	switch base := base.(type) {
	case map[string]any:
		object, _ := merged.(map[string]any)
		for key := range base {
			if !keeps(object[key], base[key]) {
				return false
			}
		}
	case []any:
		list, _ := merged.([]any)
		for _, item := range list {
			if reflect.DeepEqual(item, base[0]) {
				return true
			}
		}
		return false
	}
	return true
}

func TestEmptiedNamesAllThatMergeDrops(t *testing.T) {
	random := rand.New(rand.NewPCG(2, 3))
	for range 2000 {
		base, raw := randomObject(random, 3, false), randomObject(random, 3, true)
		paths, rest := Emptied(base, raw), raw
		for _, path := range paths {
			rest = Without(rest, path)
		}
		if keeps(Merge(base, raw), base) != (len(paths) == 0) || !keeps(Merge(base, rest), base) {
			t.Fatalf("%v over %v: emptied %v", raw, base, paths)
		}
	}
}

func TestUnknownFieldsGetTheNearestOfTheSameObject(t *testing.T) {
	type item struct {
		HostPath string `json:"hostPath"`
	}
	type Embedded struct {
		Volumes []item `json:"volumes"`
	}
	type document struct {
		Embedded `json:",inline"`
		MaxPods  int `json:"maxPods"`
	}
	err := Strict("at", map[string]any{"maxPod": 1, "volumes": []any{map[string]any{"hostpath": "", "maxPods": 1}}}, &document{})
	for _, want := range []string{`"maxPod"; did you mean maxPods?`, `"volumes[0].hostpath"; did you mean hostPath?`, "\"volumes[0].maxPods\"\n"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
