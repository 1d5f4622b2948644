package changelog

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/atomicfile"
)

// Directory is a Location on this machine.
type Directory string

func (d Directory) path(name string) string {
	return filepath.Join(string(d), filepath.FromSlash(name))
}

// ListSizes implements Location.
func (d Directory) ListSizes(_ context.Context, dir string) (map[string]int64, error) {
	return backup.SizesIn(d.path(dir))
}

// Backups lists the cluster's full backups beside the log.
func (d Directory) Backups(_ context.Context, cluster string) ([]backup.Entry, error) {
	return backup.In(string(d), cluster).List()
}

// ReadFile implements Location.
func (d Directory) ReadFile(_ context.Context, name string) ([]byte, error) {
	return os.ReadFile(d.path(name))
}

// WriteFile implements Location. The file survives a loss of power.
func (d Directory) WriteFile(_ context.Context, name string, data []byte) error {
	return atomicfile.Write(d.path(name), data)
}

// RemoveFile implements Location. It also removes the directories of the group and the history, once they are empty.
func (d Directory) RemoveFile(_ context.Context, name string) error {
	file := d.path(name)
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if group := filepath.Dir(file); os.Remove(group) == nil {
		_ = os.Remove(filepath.Dir(group)) // fails while it has other groups
	}
	return nil
}

const partSuffix = ".part"

// writeUnsynced replaces a file that changes often, and need not survive a loss of power.
func writeUnsynced(file string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(file+partSuffix, data, 0o600); err != nil {
		return errors.Join(err, os.Remove(file+partSuffix))
	}
	return os.Rename(file+partSuffix, file)
}
