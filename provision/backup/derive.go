package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// Derived says how a backup was computed from a full one.
type Derived struct {
	Base         string `json:"base"` // the name of the full backup
	BaseDigest   string `json:"baseManifestSHA256"`
	BaseRevision int64  `json:"baseRevision"`
	// Time is when the snapshot's revision was recorded. It is zero if nothing has recorded that.
	Time time.Time `json:"time,omitzero"`
	// Asked is the moment as the operator wrote it.
	Asked string `json:"asked,omitempty"`
}

// Moment returns the time whose state the backup holds.
func (m Manifest) Moment() time.Time {
	if m.Derived != nil && !m.Derived.Time.IsZero() {
		return m.Derived.Time
	}
	return m.Time
}

// Origin says which moment a derived backup holds, and where it came from. It is empty for other backups.
func (m Manifest) Origin() string {
	d := m.Derived
	switch {
	case d == nil:
		return ""
	case d.Time.IsZero():
		return fmt.Sprintf("revision %d, which is %d revisions before the backup %s", m.Snapshot.Revision, d.BaseRevision-m.Snapshot.Revision, d.Base)
	}
	when := d.Time.UTC().Format(time.DateTime + ".000Z")
	return fmt.Sprintf("revision %d, recorded at %s; computed from the backup %s and the log of changes", m.Snapshot.Revision, when, d.Base)
}

// Target is the state that Derive computes.
type Target struct {
	Revision int64
	// Later has every record after the base's revision, up to Revision. It is read twice.
	Later Source
	// Hash, if set, is what etcd reported for Revision. The result must match it, and keeps the
	// history that it covers. Otherwise the result has no history.
	Hash *quorum.Hash

	// For the manifest; all are optional.
	Time              time.Time
	Asked             string
	KubernetesVersion string // if it is not the base's
}

// ErrCompacted means that a snapshot no longer has the history of a revision.
var ErrCompacted = errors.New("etcd had compacted that revision")

// ErrHashDiffers means that derived data is not what etcd served.
var ErrHashDiffers = errors.New("the data differs from what etcd served")

// Derive writes a backup that holds the state of another revision than base. An earlier revision
// comes from the history in the snapshot, and a later one from to.Later. No etcd runs, so no lease can
// expire and shift the revisions. The same inputs give the same snapshot, byte for byte. Verify base first.
func (s Store) Derive(ctx context.Context, base Entry, to Target) (Entry, error) {
	began, m := time.Now(), base.Manifest
	r, err := newReplay(m.Snapshot.Contents, to)
	if err != nil {
		return Entry{}, fmt.Errorf("%s: %w", base.Path, err)
	}
	if err := s.CheckSpace(m.Bytes()); err != nil {
		return Entry{}, err
	}
	named := to.Time
	if named.IsZero() {
		named = m.Time
	}
	d, err := s.Begin(named)
	if err != nil {
		return Entry{}, err
	}
	defer d.Close()
	file := filepath.Join(d.dir, SnapshotFile)
	if err := r.write(ctx, filepath.Join(base.Path, SnapshotFile), file); err != nil {
		return Entry{}, err
	}
	if m.Snapshot, err = d.finishSnapshot(ctx, file, to.Hash); err != nil {
		return Entry{}, err
	}
	if err := d.copyKeys(ctx, base); err != nil {
		return Entry{}, err
	}
	m.Derived = &Derived{Name(m.Time), m.Digest, base.Manifest.Snapshot.Revision, to.Time.UTC(), to.Asked}
	m.KubernetesVersion = cmp.Or(to.KubernetesVersion, m.KubernetesVersion)
	m.Scheduled, m.Took = false, units.Seconds(time.Since(began).Round(time.Millisecond))
	path, err := d.Commit(m)
	if err != nil {
		return Entry{}, err
	}
	e := Read(path)
	return e, e.Err
}

// finishSnapshot appends the SHA-256 that etcd's own snapshots end with, and inspects the result.
func (d *Draft) finishSnapshot(ctx context.Context, file string, want *quorum.Hash) (s Snapshot, err error) {
	if s.Bytes, s.SHA256, err = appendSum(ctx, file); err != nil {
		return s, localError(d.store.dir, err)
	}
	var sum *uint32
	if s.Contents, sum, err = Inspect(ctx, file, want); err != nil {
		return s, err
	}
	if want != nil && (sum == nil || *sum != want.Sum) {
		return s, fmt.Errorf("%w: its hash at revision %d is not %08x", ErrHashDiffers, want.Revision, want.Sum)
	}
	s.Hash = want
	return s, nil
}

func appendSum(ctx context.Context, file string) (size int64, sum string, err error) {
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return 0, "", err
	}
	h := sha256.New()
	if size, err = io.Copy(h, interruptible{ctx, f}); err == nil {
		_, err = f.Write(h.Sum(nil))
	}
	return size + sha256.Size, hex.EncodeToString(h.Sum(nil)), errors.Join(err, f.Sync(), f.Close())
}

func (d *Draft) copyKeys(ctx context.Context, base Entry) error {
	if base.Manifest.Keys == nil {
		return nil
	}
	f, err := os.Open(filepath.Join(base.Path, KeysFile))
	if err != nil {
		return err
	}
	defer f.Close()
	return d.WritePart(ctx, KeysFile, f)
}
