package usertext

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sparseFile(t *testing.T, size int64) string {
	name := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(name, nil, 0o600))
	must(t, os.Truncate(name, size))
	return name
}

// pipe makes a named pipe. A writer sends content, unless that is nil.
func pipe(t *testing.T, content []byte) string {
	name := filepath.Join(t.TempDir(), "pipe")
	must(t, syscall.Mkfifo(name, 0o600))
	if content != nil {
		go func() { _ = os.WriteFile(name, content, 0o600) }() // the reader may stop early
	}
	return name
}

func TestReadFileWithinALimit(t *testing.T) {
	const tooLarge = "is too large: the limit for an inventory is 1 MiB"
	for _, row := range []struct {
		about, name string
		size        int
		err         string
	}{
		{"a file at the limit", sparseFile(t, 1<<20), 1 << 20, ""},
		{"a file one byte beyond", sparseFile(t, 1<<20+1), 0, tooLarge},
		{"a file of a terabyte", sparseFile(t, 1<<40), 0, tooLarge},
		{"an endless device", "/dev/zero", 0, tooLarge},
		{"an empty device", "/dev/null", 0, ""},
		{"a directory", t.TempDir(), 0, "is a directory"},
		{"a pipe", pipe(t, []byte("text")), 4, ""},
		{"a pipe with too much", pipe(t, make([]byte, 2<<20)), 0, tooLarge},
		{"a pipe without a writer", pipe(t, nil), 0, "no program writes"},
	} {
		data, err := InventoryLimit.ReadFile(row.name)
		if len(data) != row.size || (err == nil) != (row.err == "") || err != nil && !(strings.Contains(err.Error(), row.err) && strings.Contains(err.Error(), row.name)) {
			t.Errorf("%s: got %d bytes and %v, want %d and %q", row.about, len(data), err, row.size, row.err)
		}
	}
	if _, err := InventoryLimit.ReadFile(filepath.Join(t.TempDir(), "none")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	if _, err := ReadSecret("/dev/zero"); !errors.Is(err, ErrTooLarge) {
		t.Errorf("an endless secret: %v", err)
	}
}

func TestAStreamIsReadWholeOrRefused(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 30 {
		size := InventoryLimit.Bytes() + random.Int64N(9) - 4
		source := bytes.NewReader(make([]byte, size))
		data, err := InventoryLimit.Read("input", iotest.HalfReader(source))
		if fits := size <= InventoryLimit.Bytes(); fits && int64(len(data)) != size || fits == errors.Is(err, ErrTooLarge) {
			t.Errorf("%d bytes: got %d and %v", size, len(data), err)
		}
		if read := size - int64(source.Len()); read > InventoryLimit.Bytes()+1 {
			t.Errorf("%d bytes: read %d", size, read)
		}
	}
}

func TestOpenRegularDoesNotWait(t *testing.T) {
	for _, name := range []string{pipe(t, nil), "/dev/zero", t.TempDir()} {
		if _, err := OpenRegular(name); err == nil || !strings.Contains(err.Error(), "want a regular file") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
