package sshhost

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

func TestFilesStreamsAFile(t *testing.T) {
	t.Parallel()
	h, _ := dial(t, sshd.Options{}, "root")
	want := bytes.Repeat([]byte("0123456789abcdef"), 20_000) // more than one request
	file := filepath.Join(t.TempDir(), "snapshot")
	if err := os.WriteFile(file, want, 0o600); err != nil {
		t.Fatal(err)
	}
	files, err := host.Files(t.Context(), h)
	if err != nil {
		t.Fatal(err)
	}
	r, err := files.ReadAhead(file)
	if err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(r)
	if err := errors.Join(err, r.Close()); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes, want %d: %v", len(got), len(want), err)
	}
	if _, err := files.ReadAhead(file + "-not"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("one that is not there: %v", err)
	}
	if err := files.Close(); err != nil {
		t.Error(err)
	}
	if _, err := h.ReadFile(t.Context(), file); err != nil { // the session is the host's own, and stays
		t.Error(err)
	}
}
