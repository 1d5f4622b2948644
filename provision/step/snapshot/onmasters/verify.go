package onmasters

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Verified is a backup that its master has read to the end.
type Verified struct {
	Backup
	Sum     string            // SHA-256 of the whole snapshot file
	Records map[string][]byte // see ferry.Inspection
	Keys    string            // a copy of its encrypted keys on this machine, until the workflow ends; "" if there is none
}

// Verify makes the checks of backup.Verify where the backup lies, but for etcd's hash of the data. Only the
// keys and a few records cross the operator's link. A damaged backup yields a *backup.DamagedError.
func Verify(ctx context.Context, s *session.Session, b Backup, want backup.Expected) (*Verified, error) {
	h := s.On(b.Host)
	found, err := ferry.Inspect(ctx, h, b.Snapshot(), b.Manifest.Snapshot.Bytes, true)
	if err != nil {
		return nil, err
	}
	v := &Verified{Backup: b, Sum: found.Sum, Records: found.Records}
	if b.Manifest.Keys != nil {
		dir, err := os.MkdirTemp("", "ha-install-keys-")
		if err != nil {
			return nil, err
		}
		s.Defer(func() { _ = os.RemoveAll(dir) }) // what stays is encrypted
		v.Keys = filepath.Join(dir, backup.KeysFile)
		keys, err := b.readKeys(ctx, h)
		if err == nil {
			err = os.WriteFile(v.Keys, keys, 0o600)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // the report names missing keys
			return nil, err
		}
	}
	return v, b.Manifest.Judge(b.URL()+" on "+b.Host, found.Reading, v.Keys, want).Err()
}

func (b Backup) readKeys(ctx context.Context, h host.Reader) ([]byte, error) {
	if b.Manifest.Keys == nil {
		return nil, nil
	}
	return h.ReadFile(ctx, path.Join(b.Dir, backup.KeysFile))
}

// IsIn reports whether a directory of backups on this machine has this one.
func (b Backup) IsIn(directory string) bool {
	e, there := backup.In(directory, b.Manifest.Cluster).Named(b.Name())
	return there && e.Err == nil && e.Manifest.Digest == b.Manifest.Digest
}

// PathIn returns the path that the backup has in such a directory once it is fetched.
func (b Backup) PathIn(directory string) string {
	return filepath.Join(backup.In(directory, b.Manifest.Cluster).Dir(), b.Name())
}

// Fetch brings a backup into a directory on this machine, from the first of its copies that arrives intact.
// It continues an interrupted transfer.
func Fetch(ctx context.Context, s *session.Session, copies []Backup, directory string, want backup.Expected) (backup.Report, error) {
	var failed []error
	for _, b := range copies {
		r, err := b.fetch(ctx, s.ForScratch(b.Host), directory, want)
		if err == nil || ctx.Err() != nil || errors.As(err, new(*backup.LocalError)) {
			return r, err
		}
		failed = append(failed, err)
	}
	return backup.Report{}, phase.Join(failed...)
}

func (b Backup) fetch(ctx context.Context, h host.Host, directory string, want backup.Expected) (backup.Report, error) {
	store := backup.In(directory, b.Manifest.Cluster)
	d, err := store.Resume(b.Manifest.Time)
	if err != nil {
		return backup.Report{}, err
	}
	if err := b.download(ctx, h, store, d); err != nil {
		d.Suspend()
		return backup.Report{}, err
	}
	defer d.Close()
	phase.Await(ctx, "this machine to verify the backup")
	r, err := d.Accept(ctx, want)
	if err == nil && !r.Whole {
		r.Path = b.URL() + " on " + b.Host
		err = r.Err()
	}
	return r, err
}

func (b Backup) download(ctx context.Context, h host.Host, store backup.Store, d *backup.Draft) error {
	size := b.Manifest.Snapshot.Bytes
	f, offset, err := d.Continue(backup.SnapshotFile, size)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := store.CheckSpace(b.Manifest.Bytes() - offset); err != nil {
		return err
	}
	if err := ferry.Download(ctx, h, b.Snapshot(), offset, size, f); err != nil {
		return errors.Join(err, f.Err())
	}
	if err := f.Sync(); err != nil {
		return err
	}
	keys, err := b.readKeys(ctx, h)
	if err == nil && keys != nil {
		err = d.WritePartBytes(ctx, backup.KeysFile, keys)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", backup.KeysFile, err)
	}
	if err := d.WritePartBytes(ctx, backup.ManifestFile, b.Encoded); err != nil {
		return err
	}
	return f.Keep()
}
