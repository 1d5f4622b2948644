package controlplane

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The script runs without a restart here. The lab's parts for CAs and reversible upgrades run the rest.
func TestSwapKeepsAKubeletsOlderCertificate(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	plain, current, older := filepath.Join(dir, "ca.crt"), filepath.Join(dir, "kubelet-client-current.pem"), filepath.Join(dir, "kubelet-client-1.pem")
	for file, content := range map[string]string{plain: "old", older: "old", StagedPath(plain): "new", StagedPath(current): "new"} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(older, current); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "sh", "-c", swapFilesScript, "sh", string(RestartNothing), "cp-1", "", "", plain, current).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for file, want := range map[string]string{plain: "new", current: "new", older: "old"} {
		if got, err := os.ReadFile(file); string(got) != want {
			t.Errorf("%s has %q, %v", file, got, err)
		}
	}
	target, err := os.Readlink(current)
	staged, _ := filepath.Glob(filepath.Join(dir, ".*"))
	if err != nil || !strings.HasPrefix(target, filepath.Join(dir, "kubelet-client-2")) || len(staged) > 0 {
		t.Errorf("the link points to %q, %v; still staged: %q", target, err, staged)
	}
}
