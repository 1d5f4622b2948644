package backup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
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
)

// maxManifestBytes is the size limit, in bytes, for a remote manifest.
const maxManifestBytes = 1 << 20

// IsName reports whether a directory of that name can be a backup.
func IsName(name string) bool {
	_, err := time.Parse(nameLayout, name)
	return err == nil
}

// Parts lists the files of a backup copy. The manifest comes last, so a partial
// copy is never mistaken for a backup.
func (m Manifest) Parts() []string {
	if m.Keys == nil {
		return []string{SnapshotFile, ManifestFile}
	}
	return []string{SnapshotFile, KeysFile, ManifestFile}
}

// Bytes returns the total size of the parts, excluding the manifest.
func (m Manifest) Bytes() int64 {
	if m.Keys == nil {
		return m.Snapshot.Bytes
	}
	return m.Snapshot.Bytes + m.Keys.Bytes
}

// ReadManifest reads the manifest of a backup of that name, and returns its
// bytes, too.
func ReadManifest(r io.Reader, name string) (Manifest, []byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxManifestBytes))
	if err != nil {
		return Manifest{}, nil, err
	}
	m, err := decode(data)
	if err == nil && Name(m.Time) != name {
		err = fmt.Errorf("its original name is %s: it was renamed", Name(m.Time))
	}
	return m, data, err
}

// Size returns a part's size in bytes, or 0 for the manifest.
func (m Manifest) Size(part string) int64 {
	switch {
	case part == SnapshotFile:
		return m.Snapshot.Bytes
	case part == KeysFile && m.Keys != nil:
		return m.Keys.Bytes
	}
	return 0
}

// ParseManifest parses a manifest from another machine.
func ParseManifest(data []byte) (Manifest, error) {
	if len(data) > maxManifestBytes {
		return Manifest{}, fmt.Errorf("it has %d bytes, want %d at most", len(data), maxManifestBytes)
	}
	return decode(data)
}

// Check reads a part and compares its size and checksum with the manifest. It does
// not open the database, which was inspected when the backup was taken.
func (m Manifest) Check(ctx context.Context, part string, r io.Reader) error {
	r = interruptible{ctx, r}
	switch part {
	case SnapshotFile:
		info, err := etcd.VerifySnapshot(r)
		if err == nil && (info.Size != m.Snapshot.Bytes || info.SHA256 != m.Snapshot.SHA256) {
			err = fmt.Errorf("%d bytes of SHA-256 %.12s, want %d of %.12s", info.Size, info.SHA256, m.Snapshot.Bytes, m.Snapshot.SHA256)
		}
		return err
	case KeysFile:
		h := sha256.New()
		n, err := io.Copy(h, r)
		if sum := hex.EncodeToString(h.Sum(nil)); err == nil && (n != m.Keys.Bytes || sum != m.Keys.SHA256) {
			err = fmt.Errorf("%d bytes of SHA-256 %.12s, want %d of %.12s", n, sum, m.Keys.Bytes, m.Keys.SHA256)
		}
		return err
	default:
		seen, _, err := ReadManifest(r, Name(m.Time))
		if err == nil && seen.Digest != m.Digest {
			err = errors.New("it is the manifest of another backup")
		}
		return err
	}
}

// ErrExists means that a backup of that name already exists.
var ErrExists = errors.New("a backup of that name already exists")

// Receive starts a draft for a backup from another machine, under the same name.
// It removes what an interrupted transfer of that backup left behind.
func (s Store) Receive(m Manifest) (*Draft, error) {
	if err := gitignore.MakeDir(s.dir); err != nil {
		return nil, localError(s.dir, err)
	}
	d := &Draft{Time: m.Time, store: s, dir: filepath.Join(s.dir, "."+Name(m.Time)+partSuffix)}
	if _, err := os.Lstat(d.final()); err == nil {
		return nil, fmt.Errorf("%s: %w", d.final(), ErrExists)
	}
	if left, err := lockDir(d.dir); err == nil {
		err = removeBackupDir(d.dir)
		left.Close()
		if err != nil {
			return nil, err
		}
	}
	err := os.Mkdir(d.dir, 0o700)
	if errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("%s: %w", d.dir, errLocked)
	}
	if err == nil {
		d.lock, err = lockDir(d.dir)
	}
	if err != nil {
		return nil, localError(s.dir, err)
	}
	return d, nil
}

// WritePart writes one part of the draft from r.
func (d *Draft) WritePart(ctx context.Context, part string, r io.Reader) error {
	f, err := d.Create(part)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := io.Copy(f, interruptible{ctx, r}); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return f.Keep()
}

// WritePartBytes is like Take for data in memory.
func (d *Draft) WritePartBytes(ctx context.Context, part string, data []byte) error {
	return d.WritePart(ctx, part, bytes.NewReader(data))
}

// Accept verifies the received draft like Verify, and gives it its final name if it is intact.
func (d *Draft) Accept(ctx context.Context, want Expected) (Report, error) {
	r, err := verifyAs(ctx, d.dir, Name(d.Time), want)
	if err != nil || !r.Whole {
		return r, err
	}
	if err := errors.Join(atomicfile.SyncDir(d.dir), os.Rename(d.dir, d.final())); err != nil {
		return r, localError(d.store.dir, err)
	}
	r.Path = d.final()
	return r, atomicfile.SyncDir(d.store.dir)
}
