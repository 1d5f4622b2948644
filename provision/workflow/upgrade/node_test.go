package upgrade

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestStagedFilesAreInstalled runs the functions of the upgrade's scripts.
func TestStagedFilesAreInstalled(t *testing.T) {
	shell := func(t *testing.T, staged, commands string) (string, error) {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), "sh", "-c", "set -eu\n"+stagedFunctions+commands, "sh", staged).CombinedOutput()
		return string(out), err
	}
	for _, place := range []struct {
		name, dir string
		copied    bool
	}{
		{"on the same file system", t.TempDir(), false},
		{"on another one", "/dev/shm", true},
	} {
		t.Run(place.name, func(t *testing.T) {
			staged, err := os.MkdirTemp(place.dir, "staged")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { os.RemoveAll(staged) })
			bin := t.TempDir()
			for path, content := range map[string]string{bin + "/kubelet": "old", staged + bin + "/kubelet": "new", staged + bin + "/with a blank": "new"} {
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(content), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			// A killed run leaves temporary files. A second run exits before the rename.
			if out, err := shell(t, staged, `beside "$1"; beside "$1"; forget "$1"`); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			if files := filesIn(t, bin); files != "kubelet" || contentOf(t, bin+"/kubelet") != "old" {
				t.Errorf("%s are there after a run that ended before the exchange", files)
			}
			for _, run := range []string{"first", "second"} { // the second comes after a kill
				if out, err := shell(t, staged, `trap 'forget "$1"' EXIT; beside "$1"; settle "$1"`); err != nil {
					t.Fatalf("%s run: %v: %s", run, err, out)
				}
				if files := filesIn(t, bin); files != "kubelet, with a blank" || contentOf(t, bin+"/kubelet") != "new" {
					t.Errorf("%s run: %s are there, kubelet is the %s one", run, files, contentOf(t, bin+"/kubelet"))
				}
			}
			is, err := os.Stat(bin + "/kubelet")
			if err != nil {
				t.Fatal(err)
			}
			was, err := os.Stat(staged + bin + "/kubelet")
			if err != nil {
				t.Fatal(err)
			}
			if os.SameFile(is, was) == place.copied {
				t.Errorf("copied: %v, want %v", !place.copied, place.copied)
			}
			if err := os.RemoveAll(bin); err != nil {
				t.Fatal(err)
			}
			if out, err := shell(t, staged, `beside "$1"; echo went on`); err == nil || strings.Contains(out, "went on") {
				t.Errorf("a missing destination directory must stop the script: %v: %s", err, out)
			}
		})
	}
}

func filesIn(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, e := range entries {
		all = append(all, e.Name())
	}
	return strings.Join(all, ", ")
}

func contentOf(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
