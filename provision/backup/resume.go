package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/base/gitignore"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// Resume returns the draft of the backup that began at that time, with what an interrupted transfer has left in it.
func (s Store) Resume(at time.Time) (*Draft, error) {
	d := &Draft{Time: at, store: s, dir: filepath.Join(s.dir, "."+Name(at)+partSuffix)}
	if _, err := os.Lstat(d.final()); err == nil {
		return nil, fmt.Errorf("%s: %w", d.final(), ErrExists)
	}
	err := gitignore.MakeDir(s.dir)
	if err == nil {
		err = os.MkdirAll(d.dir, 0o700)
	}
	if err == nil {
		d.lock, err = lockDir(d.dir)
	}
	if err != nil {
		return nil, localError(s.dir, fmt.Errorf("%s: %w", d.dir, err))
	}
	return d, nil
}

// Suspend releases the draft and keeps its files, for Resume.
func (d *Draft) Suspend() { _ = d.lock.Close() }

// Continue opens an unfinished file of the draft at its end, and returns how many bytes it has. One
// with more than size bytes begins again.
func (d *Draft) Continue(name string, size int64) (*File, int64, error) {
	path := filepath.Join(d.dir, name)
	_ = os.Rename(path, path+partSuffix) // if the run was killed while it verified the complete file
	info, err := os.Stat(path + partSuffix)
	if err != nil || info.Size() > size {
		f, err := d.Create(name)
		return f, 0, err
	}
	f, err := os.OpenFile(path+partSuffix, os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, 0, localError(d.store.dir, err)
	}
	return &File{f: f, path: path, store: d.store.dir}, info.Size(), nil
}

// Announce notes in the draft which snapshot it is about to receive, for Interrupted. Commit replaces the note.
func (d *Draft) Announce(m Manifest) error {
	m.Time = d.Time
	data, err := m.encode()
	if err != nil {
		return err
	}
	return localError(d.store.dir, os.WriteFile(filepath.Join(d.dir, ManifestFile+partSuffix), data, 0o600))
}

// Interrupted returns the newest abandoned draft that has received a part of an announced snapshot
// within that time, and the announcement. It returns nil if there is none.
func (s Store) Interrupted(within time.Duration) (*Draft, Manifest) {
	names, _ := os.ReadDir(s.dir) // a new backup reports an unreadable store
	for _, entry := range slices.Backward(names) {
		if !IsDraftName(entry.Name()) {
			continue
		}
		dir := filepath.Join(s.dir, entry.Name())
		part, err := os.Stat(filepath.Join(dir, SnapshotFile+partSuffix))
		if err != nil || part.Size() == 0 || time.Since(part.ModTime()) > within {
			continue
		}
		data, _ := usertext.ConfigLimit.ReadFile(filepath.Join(dir, ManifestFile+partSuffix)) // nothing does not decode
		m, err := decode(data)
		if err != nil {
			continue
		}
		if d, err := s.Resume(m.Time); err == nil {
			return d, m
		}
	}
	return nil, Manifest{}
}

// KeepSnapshot is WriteSnapshot for a file of Continue that is complete.
func (d *Draft) KeepSnapshot(ctx context.Context, f *File, agreed *quorum.Hash) (Snapshot, error) {
	if err := f.Sync(); err != nil {
		return Snapshot{}, err
	}
	written, err := os.Open(f.Path())
	if err != nil {
		return Snapshot{}, localError(d.store.dir, err)
	}
	defer written.Close()
	var info etcd.SnapshotInfo
	stat, err := written.Stat()
	if err == nil {
		err = verifying(ctx, stat.Size(), func(ctx context.Context) (err error) {
			info, err = etcd.VerifySnapshot(interruptible{ctx, written})
			return err
		})
	}
	if errors.As(err, new(*fs.PathError)) {
		err = localError(d.store.dir, err)
	}
	if err != nil {
		return Snapshot{}, err
	}
	return keepInspected(ctx, f, info, agreed)
}
