package shell

import (
	"testing"
	"testing/fstest"
)

func load(t *testing.T, content string, values Values) string {
	t.Cleanup(func() { delete(scripts, "test/a.sh") })
	return Script(fstest.MapFS{"a.sh": {Data: []byte(content)}}, "test/a.sh", values)
}

func TestScript(t *testing.T) {
	for name, row := range map[string]struct {
		content string
		values  Values
		want    string
	}{
		"a header is left out":        {"# why\n# how\n\na\n# b\n\nc\n", nil, "a\n# b\n\nc\n"},
		"a comment on the code stays": {"# why\na\n", nil, "# why\na\n"},
		"one line has no newline":     {"# why\n\na\n", nil, "a"},
		"a value fills every place":   {"cd __A_DIR__\nls __A_DIR__/b\n", Values{"A_DIR": "/a"}, "cd /a\nls /a/b\n"},
		"a script adds no empty line": {"__PART__\nc\n", Values{"PART": "a\nb\n"}, "a\nb\nc\n"},
	} {
		t.Run(name, func(t *testing.T) {
			if got := load(t, row.content, row.values); got != row.want || Text("test/a.sh") != row.want {
				t.Errorf("got %q, and by name %q, want %q", got, Text("test/a.sh"), row.want)
			}
		})
	}
}

func TestScriptRefusesMistakes(t *testing.T) {
	for name, mistake := range map[string]func(*testing.T){
		"no value":       func(t *testing.T) { load(t, "rm __FILE__\n", nil) },
		"no placeholder": func(t *testing.T) { load(t, "sync\n", Values{"FILE": "/a"}) },
		"a name twice":   func(t *testing.T) { load(t, "a\n", nil); load(t, "b\n", nil) },
		"no file":        func(*testing.T) { Script(fstest.MapFS{}, "test/a.sh", nil) },
		"no such name":   func(*testing.T) { Text("test/none.sh") },
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("it did not panic")
				}
			}()
			mistake(t)
		})
	}
}
