package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/base/atomicfile"
	"github.com/ha-install/ha-install/provision/base/gitignore"
)

// WriteFile replaces a local file atomically, mode 0600, and has git ignore it.
func WriteFile(file string, data []byte) error { return ignored(file, atomicfile.Write(file, data)) }

// WriteReport is WriteFile for a page that people pass on. It hides secrets.
func WriteReport(file string, page []byte) error { return WriteFile(file, redact.Bytes(page)) }

// WriteNewFile is WriteFile, but fails if the file exists.
func WriteNewFile(file string, data []byte) error {
	return ignored(file, atomicfile.WriteNew(file, data))
}

// ignored leaves a file alone that was not written, because it may be the user's.
func ignored(file string, writeErr error) error {
	if writeErr == nil {
		gitignore.Add(file)
	}
	return writeErr
}

// Writable checks up front that file can be written, so that a run does not fail at its end.
func Writable(file string) error {
	if file == "" {
		return nil
	}
	if info, err := os.Stat(file); err == nil && info.IsDir() {
		return fmt.Errorf("%s is a directory", file)
	}
	probe, err := atomicfile.Draft(filepath.Dir(file))
	if err != nil {
		return err
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}
