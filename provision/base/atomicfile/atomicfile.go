// Package atomicfile writes local files so that a kill or a loss of power leaves the old content or the
// new one. A file gets mode 0600. A symbolic link at its name is replaced, not followed.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Write creates or replaces a file, and makes its directory if that is missing.
func Write(name string, data []byte) error { return write(name, data, os.Rename) }

// WriteNew is Write, but fails if the file exists.
func WriteNew(name string, data []byte) error { return write(name, data, os.Link) }

func write(name string, data []byte, put func(from, to string) error) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
		return err
	}
	draft, err := Draft(filepath.Dir(name))
	if err != nil {
		return err
	}
	defer Discard(draft)
	if _, err := draft.Write(data); err != nil {
		return err
	}
	return commit(draft, name, put)
}

// Draft opens a temporary file for content that is streamed. Defer Discard, and end with Commit.
// Readers of a directory know what a killed run has left by its leading dot, or by ".part".
func Draft(dir string) (*os.File, error) { return os.CreateTemp(dir, ".draft-*.part") }

// Discard removes a draft. After Commit it does nothing.
func Discard(draft *os.File) {
	_ = draft.Close()
	_ = os.Remove(draft.Name())
}

// Commit closes a complete file, and gives it its name on the same file system.
func Commit(draft *os.File, name string) error { return commit(draft, name, os.Rename) }

func commit(draft *os.File, name string, put func(from, to string) error) error {
	if err := errors.Join(draft.Sync(), draft.Close()); err != nil {
		return err
	}
	if err := put(draft.Name(), name); err != nil {
		return err
	}
	err := SyncDir(filepath.Dir(name))
	// Some shared folders cannot sync a directory, and a drop box cannot be opened. The file is in place.
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}

// SyncDir makes the names in a directory survive a loss of power.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
