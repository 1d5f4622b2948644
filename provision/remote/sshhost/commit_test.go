package sshhost

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Content is synced before the rename, and the rename before Upload returns. After a power
// loss the host has the old file or the new one, never an empty one.
func TestCommitSyncsAroundTheRename(t *testing.T) {
	dir, tools := t.TempDir(), t.TempDir()
	log := filepath.Join(tools, "log")
	for _, tool := range []string{"sync", "mv"} {
		real := must[string](t)(exec.LookPath(tool))
		script := "#!/bin/sh\necho " + tool + " \"$*\" >>" + log + "\nexec " + real + " \"$@\"\n"
		if err := os.WriteFile(filepath.Join(tools, tool), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	args := []string{"-c", commitScript, "commit"}
	for _, name := range []string{"one", "two"} {
		digest := sha256.Sum256([]byte(name))
		file := filepath.Join(dir, name)
		if err := os.WriteFile(partName(file), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
		args = append(args, file, hex.EncodeToString(digest[:]), "0644", "")
	}
	commit := exec.CommandContext(t.Context(), "sh", args...)
	commit.Env = append(os.Environ(), "PATH="+tools+":"+os.Getenv("PATH"))
	if out, err := commit.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	did := strings.NewReplacer("-- ", "", "-fT ", "", dir, "").Replace(string(must[[]byte](t)(os.ReadFile(log))))
	want := "sync -d /.one.ha-install-part\nsync -d /.two.ha-install-part\nmv /.one.ha-install-part /one\nmv /.two.ha-install-part /two\nsync -d /\n"
	if did != want {
		t.Errorf("it did\n%swant\n%s", did, want)
	}
}
