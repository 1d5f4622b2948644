package backupcmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/ha-install/ha-install/cmd/cli"
	"github.com/ha-install/ha-install/cmd/cli/exitcode"
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
)

// ErrNoBackup means that no matching backup exists.
var ErrNoBackup = errors.New("there is no backup")

// backupSet holds the backups that a command works on.
type backupSet struct {
	directory string
	all       []backup.Entry
	cluster   *inventory.Cluster // nil for a directory
	base      string
}

// findBackups lists the backups of arg, which is an inventory or a directory.
func findBackups(c *cobra.Command, arg, directory string) (backupSet, error) {
	if info, err := os.Stat(arg); err == nil && info.IsDir() {
		if directory != "" {
			return backupSet{}, &exitcode.UsageError{Err: fmt.Errorf("%s is a directory already; use --directory only with an inventory", arg)}
		}
		all, err := backup.Find(arg)
		return backupSet{directory: arg, all: all}, err
	}
	cluster, base, err := cli.Load(c, arg)
	if err != nil {
		return backupSet{}, err
	}
	store := backup.In(BackupDirectory(base, directory), cluster.Metadata.Name)
	all, err := store.List()
	return backupSet{directory: store.Dir(), all: all, cluster: cluster, base: base}, err
}

// requireAny returns ErrNoBackup if there are no backups.
func (f backupSet) requireAny() error {
	if len(f.all) > 0 {
		return nil
	}
	return fmt.Errorf("%w in %s; `ha-install backup create INVENTORY` makes one", ErrNoBackup, f.directory)
}

// named is the backup of that name, or the newest.
func (f backupSet) named(name []string) (backup.Entry, error) {
	if err := f.requireAny(); err != nil {
		return backup.Entry{}, err
	}
	if len(name) == 0 {
		return f.all[0], nil
	}
	for _, e := range f.all {
		if base := filepath.Base(name[0]); base == filepath.Base(e.Path) || base == e.Name() {
			return e, nil
		}
	}
	return backup.Entry{}, fmt.Errorf("%w named %s in %s; `ha-install backup list INVENTORY` lists the backups", ErrNoBackup, name[0], f.directory)
}

// Resolve resolves --from to a backup directory. There is no alias for the newest
// backup: a restore takes one itself, and a resumed run would pick that.
func Resolve(directory, cluster, from string) string {
	named := filepath.Join(backup.In(directory, cluster).Dir(), from)
	if filepath.Base(from) == from && isDir(named) && !isDir(from) {
		return named
	}
	return from
}

func isDir(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.IsDir()
}

// ownerOf tells the backups of the inventory's hosts from those of a cluster that was restored to others.
func ownerOf(cluster *inventory.Cluster) (o backup.Owner) {
	for _, ih := range cluster.ControlPlanes() {
		o.Masters = append(o.Masters, ih.Address)
		for _, ip := range ih.IPs() {
			o.Masters = append(o.Masters, ip.String())
		}
	}
	return o
}
