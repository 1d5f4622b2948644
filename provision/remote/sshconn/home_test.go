package sshconn

import (
	"os/user"
	"path/filepath"
	"testing"
)

func TestAbsolute(t *testing.T) {
	t.Setenv("HOME", "/home/op")
	for name, want := range map[string]string{"": "", "/a": "/a", "a/b": "/base/a/b", "~/a": "/home/op/a", "~a": "/base/~a"} {
		if got := Absolute(name, "/base"); got != want {
			t.Errorf("%q: %s, want %s", name, got, want)
		}
	}
	t.Setenv("HOME", "")
	u, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	if got := Absolute("~/a", "/base"); got != filepath.Join(u.HomeDir, "a") {
		t.Errorf("without $HOME: %s, want it below %s", got, u.HomeDir)
	}
	if _, err := loadSettings(); err != nil {
		t.Errorf("without $HOME: %v", err)
	}
}
