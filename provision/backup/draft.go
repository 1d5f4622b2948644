package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/ha-install/ha-install/provision/base/atomicfile"
	"github.com/ha-install/ha-install/provision/base/gitignore"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// Draft is a backup in progress. Until Commit it is in a hidden, locked directory.
// The lock ends with the process.
type Draft struct {
	Time  time.Time // what the backup will be named after
	store Store
	dir   string
	lock  *os.File
}

// Begin creates a draft named after the given time. If backups from that second or
// the next minute exist, it takes the second after the newest. The latest backup
// thus sorts last, even if pruning left gaps.
func (s Store) Begin(at time.Time) (*Draft, error) {
	if err := gitignore.MakeDir(s.dir); err != nil {
		return nil, localError(s.dir, err)
	}
	at = at.UTC().Truncate(time.Second)
	there, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, localError(s.dir, err)
	}
	const ahead = time.Minute // later names come from a different clock
	for limit, i := at.Add(ahead), 0; i < len(there); i++ {
		if t, err := time.Parse(nameLayout, there[i].Name()); err == nil && !t.Before(at) && t.Before(limit) {
			at = t.Add(time.Second)
		}
	}
	for range 60 {
		d := &Draft{Time: at, store: s, dir: filepath.Join(s.dir, "."+Name(at)+partSuffix)}
		at = at.Add(time.Second)
		if _, err := os.Lstat(d.final()); err == nil {
			continue
		}
		err := os.Mkdir(d.dir, 0o700)
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err != nil {
			return nil, localError(s.dir, err)
		}
		if d.lock, err = lockDir(d.dir); err == nil {
			return d, nil
		}
		if !errors.Is(err, errLocked) {
			return nil, err
		}
	}
	return nil, fmt.Errorf("%s: all backup names for the next minute are taken", s.dir)
}

func (d *Draft) final() string { return filepath.Join(d.store.dir, Name(d.Time)) }

// Dir returns the draft's directory.
func (d *Draft) Dir() string { return d.dir }

// Create creates or truncates a file of the draft, with mode 0600 and a temporary name.
func (d *Draft) Create(name string) (*File, error) {
	path := filepath.Join(d.dir, name)
	f, err := os.OpenFile(path+partSuffix, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, localError(d.store.dir, err)
	}
	return &File{f: f, path: path, store: d.store.dir}, nil
}

// File is a file of a draft that is being written.
type File struct {
	f     *os.File
	path  string
	store string
	err   error
}

// Write records its first error, so callers can tell write errors from read errors.
func (f *File) Write(p []byte) (int, error) {
	n, err := f.f.Write(p)
	if err != nil && f.err == nil {
		f.err = localError(f.store, err)
	}
	return n, err
}

// Err is the first error of a Write.
func (f *File) Err() error { return f.err }

// Path returns the file's temporary path, valid until Keep.
func (f *File) Path() string { return f.path + partSuffix }

// Sync flushes the file to disk and closes it.
func (f *File) Sync() error {
	err := f.err
	if err == nil {
		err = f.f.Sync()
	}
	if closing := f.f.Close(); err == nil {
		err = closing
	}
	return localError(f.store, err)
}

// Keep renames the file to its final name. Call Sync first.
func (f *File) Keep() error { return localError(f.store, os.Rename(f.Path(), f.path)) }

// Close abandons the file; after Sync it does nothing.
func (f *File) Close() { _ = f.f.Close() }

// Commit writes the manifest and renames the draft to its final name.
func (d *Draft) Commit(m Manifest) (string, error) {
	m.Time = d.Time
	data, err := m.encode()
	if err != nil {
		return "", err
	}
	f, err := d.Create(ManifestFile)
	if err != nil {
		return "", err
	}
	defer f.Close()
	_, _ = f.Write(data) // Sync says what went wrong
	if err := f.Sync(); err != nil {
		return "", err
	}
	if err := f.Keep(); err != nil {
		return "", err
	}
	if err := atomicfile.SyncDir(d.dir); err != nil {
		return "", err
	}
	if err := os.Rename(d.dir, d.final()); err != nil {
		return "", localError(d.store.dir, err)
	}
	return d.final(), atomicfile.SyncDir(d.store.dir)
}

// Close removes the draft; after Commit it only releases the lock.
func (d *Draft) Close() error {
	defer d.lock.Close()
	return removeBackupDir(d.dir)
}

// WriteSnapshot streams a snapshot into the draft. Before the final rename it
// verifies the checksum, syncs, reads the file back and runs Inspect. If agreed is
// set, the data must also match this hash from the voters. A *LocalError comes
// from this machine; any other error comes from the source.
func (d *Draft) WriteSnapshot(ctx context.Context, r io.Reader, agreed *quorum.Hash) (Snapshot, error) {
	f, err := d.Create(SnapshotFile)
	if err != nil {
		return Snapshot{}, err
	}
	defer f.Close()
	info, err := etcd.VerifySnapshot(io.TeeReader(r, f))
	if f.Err() != nil {
		err = f.Err()
	}
	if err != nil {
		return Snapshot{}, err
	}
	if err := f.Sync(); err != nil {
		return Snapshot{}, err
	}
	if err := sameBytes(ctx, f.Path(), info); err != nil {
		return Snapshot{}, localError(d.store.dir, err)
	}
	return keepInspected(ctx, f, info, agreed)
}

// keepInspected gives a snapshot whose checksum is right its name, if its database is intact and has the voters' hash.
func keepInspected(ctx context.Context, f *File, info etcd.SnapshotInfo, agreed *quorum.Hash) (_ Snapshot, err error) {
	s := Snapshot{Bytes: info.Size, SHA256: info.SHA256}
	var sum *uint32
	if s.Contents, sum, err = Inspect(ctx, f.Path(), agreed); err != nil {
		return Snapshot{}, err
	}
	if sum != nil {
		if *sum != agreed.Sum {
			return Snapshot{}, fmt.Errorf("the hash of its data at revision %d is %08x, all voters said %08x: the database on the member's disk differs from what it serves", agreed.Revision, *sum, agreed.Sum)
		}
		s.Hash = agreed
	}
	return s, f.Keep()
}

// sameBytes reads back what was written.
func sameBytes(ctx context.Context, file string, sent etcd.SnapshotInfo) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := etcd.VerifySnapshot(interruptible{ctx, f})
	if err == nil && info != sent {
		err = errors.New("the data read back differs from the data written")
	}
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}
