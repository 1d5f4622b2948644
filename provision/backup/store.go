package backup

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/base/gitignore"
)

// partSuffix marks a file or directory that is being written or removed.
const partSuffix = ".part"

// draftName matches a hidden backup. An upload over SFTP adds the start of its digest to the name.
var draftName = regexp.MustCompile(`^\.([^.]+)(\.[0-9a-f]{12})?\.part$`)

// IsDraftName reports whether a directory of that name is a backup that is being written or removed.
func IsDraftName(name string) bool {
	match := draftName.FindStringSubmatch(name)
	return match != nil && IsName(match[1])
}

// Store is the directory of one cluster's backups. Each backup is a subdirectory
// that gets its final name only when it is complete.
type Store struct{ dir string }

// In returns the cluster's store under dir.
func In(dir, cluster string) Store { return Store{filepath.Join(dir, cluster)} }

// Dir returns the store's directory.
func (s Store) Dir() string { return s.dir }

// SpaceError means that this machine lacks the free space for a backup.
type SpaceError struct {
	Dir    string
	Needed int64 // in bytes; 0: not known
	Free   int64
	Err    error // the file system's error; nil if the check before writing failed
}

func (e *SpaceError) Error() string {
	what := fmt.Sprintf("not enough space for a backup in %s", e.Dir)
	why := "the file system said: " + fmt.Sprint(e.Err)
	if e.Err == nil {
		why = fmt.Sprintf("it needs %d MB, %d MB are free", mega(e.Needed), mega(e.Free))
	}
	return what + "\nwhy: " + why + "; earlier backups are unchanged\nrun: free some space there. On a master, a lower spec.backup.keep does that; on your own machine, see ha-install backup prune --dry-run --keep 7 INVENTORY, or name another directory"
}

func (e *SpaceError) Unwrap() error { return e.Err }

func mega(n int64) int64 { return (n + 1e6 - 1) / 1e6 }

// LocalError is an error of the local file system. Another snapshot source would not help.
type LocalError struct{ Err error } // a *SpaceError or the system's error

func (e *LocalError) Error() string { return e.Err.Error() }

func (e *LocalError) Unwrap() error { return e.Err }

// localError wraps err in a *LocalError, with a *SpaceError inside if the disk is full.
func localError(dir string, err error) error {
	switch {
	case err == nil || errors.As(err, new(*LocalError)):
		return err
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return &LocalError{&SpaceError{Dir: dir, Err: err}}
	}
	return &LocalError{err}
}

// CheckSpace returns a wrapped *SpaceError if fewer than needed bytes are free.
func (s Store) CheckSpace(needed int64) error {
	if err := gitignore.MakeDir(s.dir); err != nil {
		return localError(s.dir, err)
	}
	var st syscall.Statfs_t
	if err := syscall.Statfs(s.dir, &st); err != nil {
		return localError(s.dir, &fs.PathError{Op: "statfs", Path: s.dir, Err: err})
	}
	if free := int64(st.Bavail) * int64(st.Bsize); free < needed {
		return &LocalError{&SpaceError{Dir: s.dir, Needed: needed, Free: free}}
	}
	return nil
}

// Entry is one backup in a store.
type Entry struct {
	Path     string
	Manifest Manifest
	// Err says why the manifest is invalid; nil if it is valid.
	Err error
	// Incomplete says how the names and sizes of its files differ from the manifest. It is nil if they match.
	Incomplete error
	// Verified is when the backup last passed verification.
	Verified time.Time
}

// List returns the store's backups, newest first. A missing store is empty.
func (s Store) List() ([]Entry, error) {
	names, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var all []Entry
	for _, d := range names {
		if !d.IsDir() || strings.HasPrefix(d.Name(), ".") {
			continue
		}
		if e := Read(filepath.Join(s.dir, d.Name())); IsName(d.Name()) || e.Manifest.Kind == Kind {
			all = append(all, e)
		}
	}
	slices.SortStableFunc(all, func(a, b Entry) int { return cmp.Compare(b.Name(), a.Name()) })
	return all, nil
}

// Name returns the backup's original name, which is its time. Its directory may have been renamed since.
func (e Entry) Name() string {
	if e.renamed() {
		return Name(e.Manifest.Time)
	}
	return filepath.Base(e.Path)
}

func (e Entry) renamed() bool { return !IsName(filepath.Base(e.Path)) && !e.Manifest.Time.IsZero() }

// Read reads the manifest of the backup in a directory.
func Read(dir string) Entry { return readAs(dir, filepath.Base(filepath.Clean(dir))) }

// readAs is like Read, with the expected backup name given explicitly.
func readAs(dir, name string) Entry {
	e := Entry{Path: filepath.Clean(dir)}
	data, err := usertext.ConfigLimit.ReadFile(filepath.Join(dir, ManifestFile))
	if err == nil {
		e.Manifest, err = decode(data)
	}
	if err == nil && IsName(name) && Name(e.Manifest.Time) != name { // any other name is free, but this one would mislead
		err = fmt.Errorf("its original name is %s: the directory was renamed to another time", Name(e.Manifest.Time))
	}
	e.Err, e.Verified = err, e.Manifest.Time
	if err == nil {
		sizes, listing := SizesIn(dir)
		e.Incomplete = cmp.Or(listing, e.Manifest.CheckSizes(sizes))
	}
	var v verification
	if data, err := usertext.ConfigLimit.ReadFile(filepath.Join(dir, verifiedFile)); err == nil && json.Unmarshal(data, &v) == nil && v.Digest == e.Manifest.Digest {
		e.Verified = v.At
	}
	return e
}

// errLocked means that another process has locked a directory.
var errLocked = errors.New("locked by another process")

// lockDir locks a directory until the file is closed or the process exits.
func lockDir(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errLocked // another process locked and removed it
	}
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, syscall.EWOULDBLOCK) {
			return nil, errLocked
		}
		return nil, &fs.PathError{Op: "lock", Path: dir, Err: err}
	}
	// It may have been removed before the lock was ours.
	var now, locked syscall.Stat_t
	if syscall.Stat(dir, &now) != nil || syscall.Fstat(int(f.Fd()), &locked) != nil || now.Ino != locked.Ino {
		f.Close()
		return nil, errLocked
	}
	return f, nil
}

// Swept lists the temporary directories that Sweep found.
type Swept struct {
	Removed []string // left by runs that died
	Held    []string // locked by running processes
	Strange []string // kept, because they hold foreign files
}

// Named returns the backup with that name, and whether the path exists.
func (s Store) Named(name string) (Entry, bool) {
	dir := filepath.Join(s.dir, name)
	if _, err := os.Lstat(dir); err != nil {
		return Entry{}, false
	}
	return Read(dir), true
}

// SweepOlder is like Sweep, but skips directories modified within age. Remote
// writers do not take the lock.
func (s Store) SweepOlder(age time.Duration) error {
	_, err := s.sweep(func(d fs.DirEntry) bool {
		info, err := d.Info()
		return err == nil && time.Since(info.ModTime()) > age
	})
	return err
}

// Sweep removes the temporary directories of interrupted runs. It skips
// directories that are locked or hold foreign files.
func (s Store) Sweep() (Swept, error) { return s.sweep(func(fs.DirEntry) bool { return true }) }

func (s Store) sweep(may func(fs.DirEntry) bool) (Swept, error) {
	var w Swept
	names, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return w, nil
	}
	if err != nil {
		return w, err
	}
	for _, d := range names {
		if !IsDraftName(d.Name()) || !d.IsDir() || !may(d) {
			continue
		}
		dir := filepath.Join(s.dir, d.Name())
		lock, err := lockDir(dir)
		if errors.Is(err, errLocked) {
			w.Held = append(w.Held, dir)
			continue
		}
		if err != nil {
			return w, err
		}
		err = removeBackupDir(dir)
		lock.Close()
		switch {
		case errors.As(err, new(*foreignFileError)):
			w.Strange = append(w.Strange, dir)
		case err != nil:
			return w, err
		default:
			w.Removed = append(w.Removed, dir)
		}
	}
	return w, nil
}

// foreignFileError means that a backup directory holds a foreign file.
type foreignFileError struct {
	dir  string
	name string
}

func (e *foreignFileError) Error() string {
	return fmt.Sprintf("%s: not removed: %s is not a backup file", e.dir, e.name)
}

// removeBackupDir removes a backup directory, unless it holds foreign files. A missing
// directory is not an error.
func removeBackupDir(dir string) error {
	err := checkNoForeignFiles(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, name := range backupFiles {
		for _, name := range []string{name, name + partSuffix} {
			if err := os.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return os.Remove(dir)
}

var backupFiles = []string{ManifestFile, SnapshotFile, KeysFile, verifiedFile}

// Files lists the files that a backup may hold. The manifest comes first: once it
// is removed, the rest no longer counts as a backup.
func Files() []string { return slices.Clone(backupFiles) }

// checkNoForeignFiles returns a *foreignFileError if dir holds a foreign file.
func checkNoForeignFiles(dir string) error {
	names, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, d := range names {
		if !slices.Contains(backupFiles, strings.TrimSuffix(d.Name(), partSuffix)) || !d.Type().IsRegular() {
			return &foreignFileError{dir, d.Name()}
		}
	}
	return nil
}

// Find returns the backups in dir, newest first per cluster. dir may be a backup,
// a cluster's store, or a directory of stores.
func Find(dir string) ([]Entry, error) {
	for _, name := range []string{ManifestFile, SnapshotFile} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return []Entry{Read(dir)}, nil
		}
	}
	all, err := Store{filepath.Clean(dir)}.List()
	if err != nil || len(all) > 0 {
		return all, err
	}
	names, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, d := range names {
		if !d.IsDir() || strings.HasPrefix(d.Name(), ".") {
			continue
		}
		more, err := In(dir, d.Name()).List()
		if err != nil {
			return nil, err
		}
		all = append(all, more...)
	}
	return all, nil
}

// verification records the last successful Verify.
type verification struct {
	At     time.Time `json:"time"`
	Digest string    `json:"manifestSHA256"`
}
