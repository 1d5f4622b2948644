package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ha-install/ha-install/inventory/redact"
)

// WriteFile replaces a local file atomically, mode 0600.
func WriteFile(file string, data []byte) error { return writeAtomically(file, data, os.Rename) }

// WriteReport is WriteFile for a page that people pass on. It hides secrets.
func WriteReport(file string, page []byte) error { return WriteFile(file, redact.Bytes(page)) }

// WriteNewFile creates a local file atomically, mode 0600. It fails if the file exists.
func WriteNewFile(file string, data []byte) error { return writeAtomically(file, data, os.Link) }

// writeAtomically writes data to a temporary file beside file, then calls put to move it
// into place.
func writeAtomically(file string, data []byte, put func(from, to string) error) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	tmp, err := os.CreateTemp(filepath.Dir(file), ".ha-install-*") // made 0600
	if err != nil {
		return err
	}
	defer os.Remove(tmp.Name())
	if _, err = tmp.Write(data); err == nil {
		err = tmp.Sync()
	}
	if closing := tmp.Close(); err == nil {
		err = closing
	}
	if err != nil {
		return err
	}
	return put(tmp.Name(), file)
}

// Writable checks up front that file can be written, so that a run does not fail at its end.
func Writable(file string) error {
	if file == "" {
		return nil
	}
	if info, err := os.Stat(file); err == nil && info.IsDir() {
		return fmt.Errorf("%s is a directory", file)
	}
	probe, err := os.CreateTemp(filepath.Dir(file), ".ha-install-*")
	if err != nil {
		return err
	}
	return errors.Join(probe.Close(), os.Remove(probe.Name()))
}
