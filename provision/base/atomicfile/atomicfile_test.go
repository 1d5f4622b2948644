package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// wantAlone checks that name is a private file with this text, and that no draft lies beside it.
func wantAlone(t *testing.T, name, text string) {
	t.Helper()
	if got, err := os.ReadFile(name); err != nil || string(got) != text {
		t.Errorf("%s has %q, %v; want %q", name, got, err, text)
	}
	if info, err := os.Lstat(name); err != nil || info.Mode() != 0o600 {
		t.Errorf("%s is %v, %v", name, info, err)
	}
	if all, err := os.ReadDir(filepath.Dir(name)); err != nil || len(all) != 1 {
		t.Errorf("the directory has %v, %v", all, err)
	}
}

func TestOnlyWriteReplaces(t *testing.T) {
	name := filepath.Join(t.TempDir(), "new", "file")
	if err := WriteNew(name, []byte("first")); err != nil {
		t.Fatal(err)
	}
	if err := WriteNew(name, []byte("second")); !errors.Is(err, fs.ErrExist) {
		t.Errorf("got %v for a file that exists", err)
	}
	wantAlone(t, name, "first")
	if err := Write(name, []byte("third")); err != nil {
		t.Fatal(err)
	}
	wantAlone(t, name, "third")
}

func TestLinkIsReplacedAndItsTargetStays(t *testing.T) {
	target, link := filepath.Join(t.TempDir(), "target"), filepath.Join(t.TempDir(), "link")
	if err := errors.Join(Write(target, []byte("old")), os.Symlink(target, link), Write(link, []byte("new"))); err != nil {
		t.Fatal(err)
	}
	wantAlone(t, target, "old")
	wantAlone(t, link, "new")
}
