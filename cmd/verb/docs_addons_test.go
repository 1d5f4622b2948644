package verb

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/addonsource"
)

// TestAddonExamples merges each example into the README's inventory, and reads its local files.
func TestAddonExamples(t *testing.T) {
	readme, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	_, base, _ := strings.Cut(string(readme), "```yaml\n")
	base, _, _ = strings.Cut(base, "```")
	files, _ := filepath.Glob("../docs/addons/*.yaml")
	loader := addonsource.Loader{Path: func(name string) string { return filepath.Join("../docs/addons", name) }}
	var read []string
	for _, file := range files {
		example, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		comment, spec, _ := strings.Cut(string(example), "spec:\n")
		if !strings.HasPrefix(comment, "#") { // a manifest
			continue
		}
		if !strings.Contains(comment, "has run") && !strings.Contains(comment, "has never run") {
			t.Errorf("%s does not say whether it has run", file)
		}
		c, _, err := inventory.Parse(file, []byte(base+spec))
		if err != nil || len(c.Spec.Addons) == 0 {
			t.Fatalf("%s: no addons, %v", file, err)
		}
		read = append(read, file)
		for _, a := range slices.DeleteFunc(c.Spec.Addons, inventory.Addon.IsURL) {
			if _, err := loader.Load(t.Context(), a); err != nil {
				t.Errorf("%s: %v", file, err)
			}
			read = append(read, loader.Path(a.Source()))
		}
	}
	if slices.Sort(read); len(files) < 5 || !slices.Equal(read, files) {
		t.Errorf("read %q of %q", read, files)
	}
}

func TestTheFirstApplicationIsValid(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../docs/application")); err != nil {
		t.Fatal(err)
	}
	script := exec.CommandContext(t.Context(), "sh", "-c", "sh certificate.sh >shop-certificate.yaml")
	script.Dir = dir
	if out, err := script.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if code, out, errOut := run(t, "", "validate", filepath.Join(dir, "inventory.yaml")); code != 0 || strings.Contains(errOut, "spec.addons") {
		t.Errorf("exit code %d: %s%s", code, out, errOut)
	}
}
