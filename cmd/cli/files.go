package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/provision/base/atomicfile"
)

// WriteFile replaces a local file atomically, mode 0600.
func WriteFile(file string, data []byte) error { return atomicfile.Write(file, data) }

// WriteReport is WriteFile for a page that people pass on. It hides secrets.
func WriteReport(file string, page []byte) error { return WriteFile(file, redact.Bytes(page)) }

// WriteNewFile creates a local file atomically, mode 0600. It fails if the file exists.
func WriteNewFile(file string, data []byte) error { return atomicfile.WriteNew(file, data) }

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
