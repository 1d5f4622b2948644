package format

import "testing"

func TestIndent(t *testing.T) {
	for in, want := range map[string]string{"one": "one", "one\n": "one", "one\ntwo\nthree\n\n": "one\n  two\n  three"} {
		if got := Indent(in); got != want {
			t.Errorf("indent(%q) = %q, wanted %q", in, got, want)
		}
	}
}
