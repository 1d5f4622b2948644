package hostfiles

import (
	"os/exec"
	"path/filepath"
	"testing"
)

func TestCopyScript(t *testing.T) {
	dir := t.TempDir()
	script := exec.Command("sh", "-ec", `keep() { sh -c "$0" sh "$@"; }
		mkdir tree; echo first >tree/file; ln -s tree/file link; ln -s nowhere tree/dangling
		keep link 'kept/a file'; keep tree kept/tree
		echo second >link; keep link 'kept/a file'
		if keep missing kept/missing 2>/dev/null; then echo copied nothing; fi
		ls kept; stat -c %a kept`, copyScript)
	script.Dir = dir
	if out, err := script.CombinedOutput(); err != nil || string(out) != "a file\ntree\n700\n" {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, name := range []string{"kept/a file", "kept/tree/file"} {
		if got := content(t, filepath.Join(dir, name)); got != "first\n" {
			t.Errorf("%s holds %q", name, got)
		}
	}
}
