package gitignore

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func git(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "git", append([]string{"-C", dir, "-c", "user.name=a", "-c", "user.email=a@example.com"}, args...)...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("git %v: %v: %s", args, err, out)
	}
	return string(out)
}

func put(t *testing.T, file, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func staged(t *testing.T, dir string) string {
	t.Helper()
	git(t, dir, "add", "-A")
	return git(t, dir, "ls-files")
}

func TestGitStagesOnlyTheUsersFiles(t *testing.T) {
	first, second := t.TempDir(), filepath.Join(t.TempDir(), "worktree")
	git(t, first, "init")
	git(t, first, "commit", "--allow-empty", "-m", "first")
	git(t, first, "worktree", "add", second)
	put(t, filepath.Join(first, ".git/info/exclude"), "notes") // without a line's end
	for _, top := range []string{second, first} {
		t.Chdir(top)
		for _, name := range []string{"notes", "site/a1 b.yaml", "site/backups/prod/snapshot.db", "inventory.yaml"} {
			put(t, name, "")
		}
		for _, name := range []string{"prod-jane.kubeconfig", "site/a[1] b.yaml", "site/*"} {
			put(t, name, "")
			Add(name)
		}
		if err := MakeDir("site/backups/prod"); err != nil {
			t.Fatal(err)
		}
		if got := staged(t, top); got != "inventory.yaml\nsite/a1 b.yaml\n" {
			t.Errorf("%s: git stages\n%s", top, got)
		}
	}
}

func TestALaterCheckoutIgnoresTheBackups(t *testing.T) {
	top := t.TempDir()
	if err := MakeDir(filepath.Join(top, "backups/prod")); err != nil {
		t.Fatal(err)
	}
	put(t, filepath.Join(top, "backups/prod/snapshot.db"), "")
	put(t, filepath.Join(top, "inventory.yaml"), "")
	git(t, top, "init")
	if got := staged(t, top); got != "inventory.yaml\n" {
		t.Errorf("git stages\n%s", got)
	}
}
