package verb

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
)

func TestValidateChecksAnAddonsFiles(t *testing.T) {
	const (
		local  = "chart: chart, valuesFile: v.yaml"
		object = "apiVersion: v1\nkind: Namespace\nmetadata: {name: a}\n"
		schema = `{"type": "object", "additionalProperties": false, "properties": {"replicas": {"type": "integer"}, "sub": {},
			"password": {"pattern": "^[a-z]+$"}, "ports": {"items": {"type": "integer"}}}}`
	)
	for _, r := range []struct {
		name, addon, values, schema, want string
		code                              int
	}{
		{"right values", local, "replicas: 2\n", schema, "is valid", 0},
		{"a typo", "chart: chart, values: {\n      replicsa: 2}", "", schema, "inventory.yaml:17:|spec.addons[0].values.replicsa: the chart's schema has no such value", 3},
		{"all mistakes", local, "replicas: two\npassword: s3cr3t\nports:\n- 1\n- x\n---\nsub:\n  size: true\n", schema,
			"v.yaml:1:1: spec.addons[0].values.replicas: the chart's schema rejects it: got string, want integer|v.yaml:2:1:|v.yaml:5:3:|v.yaml:8:3: spec.addons[0].values.sub.size:", 3},
		{"a mistake that is overridden", local + ", values: {replicas: 2}", "replicas: two\n", schema, "is valid", 0},
		{"a mistake that overrides", local + ", values: {replicas: two}", "replicas: 2\n", schema, "inventory.yaml:16:", 3},
		{"a missing value", local, "", `{"required": ["image"]}`, "inventory.yaml:16:|missing property 'image'", 3},
		{"a schema elsewhere", local, "", `{"$ref": "https://schemas.example/a.json"}`, "warning:|not checked here", 0},
		{"values that are not YAML", local, "a: 1\n\tb: 2\n", "{}", "v.yaml: line 2:", 3},
		{"values that are a list", local, "- a\n", "{}", "v.yaml: line 1: the values are not a mapping", 3},
		{"joined values", local, "a: 1\na: 2\n", "{}", "v.yaml:2:1: warning: this key repeats", 0},
		{"the values of a download", "chart: 'https://charts.example/a.tgz', valuesFile: v.yaml", "- a\n", "{}", "v.yaml: line 1:", 3},
		{"joined manifests", "manifest: v.yaml", object + object, "{}", "v.yaml:4:1: warning: this key repeats", 0},
	} {
		file := writeInventory(t, func(s string) string { return s + "  addons:\n    - {name: demo, " + r.addon + "}\n" })
		for name, text := range map[string]string{
			"v.yaml": r.values, "chart/Chart.yaml": "{apiVersion: v2, name: demo, version: 1.0.0}", "chart/values.schema.json": r.schema,
			"chart/charts/sub/Chart.yaml": "{apiVersion: v2, name: sub, version: 1.0.0}", "chart/charts/sub/values.schema.json": `{"properties": {"size": {"type": "string"}}}`,
		} {
			putFile(t, filepath.Join(filepath.Dir(file), name), text)
		}
		code, out, errOut := run(t, "", "validate", file)
		for want := range strings.SplitSeq(r.want, "|") {
			if code != r.code || !strings.Contains(out+errOut, want) || strings.Contains(errOut, "s3cr3t") {
				t.Errorf("%s: exit code %d, want %d and %q: %s%s", r.name, code, r.code, want, out, errOut)
			}
		}
	}
}

// A pipe that stays open stands for a manifest that takes long to read.
func TestASignalEndsTheReadingOfFiles(t *testing.T) {
	for _, r := range []struct{ verb, line string }{
		{"validate", "addons: [{name: a, manifest: pipe}]"},
		{"plan", "cni: {plugin: manifests, manifests: [pipe]}"},
	} {
		file := writeInventory(t, func(s string) string { return s + "  " + r.line + "\n" })
		pipe := filepath.Join(filepath.Dir(file), "pipe")
		if err := syscall.Mkfifo(pipe, 0o600); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan int, 1)
		go func() { ended <- Execute(ctx, []string{r.verb, file}, strings.NewReader(""), io.Discard, io.Discard) }()
		writer, err := os.OpenFile(pipe, os.O_WRONLY, 0) // it returns once the verb reads
		if cancel(); err != nil {
			t.Fatal(err)
		}
		select {
		case code := <-ended:
			if code != exitcode.Interrupted {
				t.Errorf("%s: exit code %d", r.verb, code)
			}
		case <-time.After(30 * time.Second):
			t.Errorf("%s goes on after the signal", r.verb)
		}
		if err := writer.Close(); err != nil {
			t.Error(err)
		}
	}
}
