package verb

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/test/helper/resaved"
)

func TestFlagsAsPeopleTypeThem(t *testing.T) {
	f := upgradeFlags{to: "1.36.3"}
	f.options.DrainTimeout, f.options.WorkersAtOnce = time.Minute, 1
	if err := f.check(); err != nil || f.to != "v1.36.3" {
		t.Errorf("--to %s, %v", f.to, err)
	}
	if code, out, errOut := run(t, "", "validate", "-o", "JSON", writeInventory(t, nil)); code != 0 || !strings.HasPrefix(out, "{") {
		t.Errorf("-o JSON: %s%s", out, errOut)
	}
	// The inventory is read after the flags were accepted.
	absent := filepath.Join(t.TempDir(), "absent.yaml")
	for _, line := range []string{"drill --scenario Master", "recover --way Survivor"} {
		if code, _, errOut := run(t, "", append(strings.Fields(line), absent)...); code != exitcode.Invalid {
			t.Errorf("%s: %s", line, errOut)
		}
	}
}

func TestResavedKubeconfigLosesNothing(t *testing.T) {
	data, err := clientcmd.Write(*config("old", "https://192.0.2.1:6443"))
	if err != nil {
		t.Fatal(err)
	}
	merge := func(text string) (string, error) {
		file := resaved.File(t, text)
		err := mergeKubeconfig(file, config("prod", "https://192.0.2.2:6443"))
		after, _ := os.ReadFile(file)
		return string(after), err
	}
	plain := string(data)
	want, _ := merge(plain)
	for form, text := range resaved.Saved(plain) {
		if got, err := merge(text); err != nil || got != want {
			t.Errorf("%s: %v\n%s", form, err, got)
		}
	}
	for cause, text := range map[string]string{
		"no-break space":  strings.Replace(plain, "    token", "\u00a0   token", 1),
		"not tabs":        strings.Replace(plain, "    token", "\ttoken", 1),
		"were joined":     plain + plain,
		"second document": plain + "---\n" + plain,
	} {
		if got, err := merge(text); err == nil || got != text || !strings.Contains(err.Error(), cause) || strings.Contains(err.Error(), "secret-old") {
			t.Errorf("%s: %v", cause, err)
		}
	}
}

func TestValidateExplainsManifests(t *testing.T) {
	const object = "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: a\n"
	file := writeInventory(t, func(s string) string { return s + "  cni: {plugin: manifests, manifests: [m.yaml]}\n" })
	for _, r := range []struct {
		text, want string
		code       int
	}{
		{object + "---\n" + strings.Replace(object, "  ", "\t", 1), "m.yaml: line 9: not YAML", exitcode.Invalid},
		{object + "\u00a0 labels: {}\n", "line 5: YAML reads a no-break space", exitcode.Invalid},
		{object + "  annotations: {a: “b”}\n", "line 5: YAML reads a curly quotation mark", 0},
		{object + object, "line 5: this key repeats that of line 1", 0},
	} {
		putFile(t, filepath.Join(filepath.Dir(file), "m.yaml"), r.text)
		if code, _, errOut := run(t, "", "validate", file); code != r.code || !strings.Contains(errOut, r.want) {
			t.Errorf("exit code %d, %s\nwant %s", code, errOut, r.want)
		}
	}
}
