package helm

import "testing"

func TestValueAtFindsWhatSetPuts(t *testing.T) {
	for _, path := range []string{"a", "a.b", `a.b\.c`, "env[1].value", "a[0][2]", "a.b[c]"} {
		values, err := Set([][]byte{[]byte("env: [{value: other}]")}, map[string]string{path: "text"})
		if got := ValueAt(values, path); err != nil || got != "text" || ValueAt(map[string]any{"env": []any{}}, path) != nil {
			t.Errorf("%s: got %v of %v, %v", path, got, values, err)
		}
	}
}
