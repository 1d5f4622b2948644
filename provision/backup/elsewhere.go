package backup

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// Reading is what another machine has found in a snapshot file.
type Reading struct {
	Bytes    int64  // of the file; 0 if it is missing
	SHA256   string // of the database
	Trailer  string // the SHA-256 at the file's end
	Contents Contents
	Damage   string // why the database cannot be read, or ""
}

// Snapshot returns the manifest's entry for a new snapshot. It has the voters' hash if the database
// holds that history, so that Verify compares the two.
func (r Reading) Snapshot(agreed *quorum.Hash) (Snapshot, error) {
	switch {
	case r.Bytes == 0 || r.SHA256 == "" || r.SHA256 != r.Trailer:
		return Snapshot{}, errors.New("the snapshot does not match the SHA-256 at its end")
	case r.Damage != "" || r.Contents.Records == 0:
		return Snapshot{}, fmt.Errorf("%w: %s", errDatabaseDamaged, cmp.Or(r.Damage, "it holds no keys"))
	}
	s := Snapshot{Bytes: r.Bytes, SHA256: r.SHA256, Contents: r.Contents}
	if agreed != nil && agreed.Revision <= s.Revision && s.Compacted <= max(agreed.CompactRevision, 0) {
		s.Hash = agreed
	}
	return s, nil
}

// Encode returns the manifest's file, and the manifest as that file has it.
func (m Manifest) Encode() ([]byte, Manifest, error) {
	data, err := m.encode()
	if err != nil {
		return nil, m, err
	}
	m, err = decode(data)
	return data, m, err
}

// Judge is Verify for a backup whose snapshot was read on another machine. keys is a local copy of its archive.
func (m Manifest) Judge(path string, found Reading, keys string, want Expected) Report {
	r := Report{Path: path, Manifest: &m, Damage: []Damage{}, At: time.Now().UTC().Truncate(time.Second)}
	r.checkCluster(m, want)
	switch wanted := m.Snapshot.Bytes; {
	case found.Bytes == 0:
		r.damage(SnapshotMissing, "there is no %s, or it is empty", SnapshotFile)
	case found.Bytes < wanted:
		r.damage(SnapshotTruncated, "%s has %d bytes of %d: its end is missing", SnapshotFile, found.Bytes, wanted)
	case found.Bytes > wanted || found.SHA256 != found.Trailer:
		r.damage(SnapshotAltered, "%s does not match the SHA-256 at its end", SnapshotFile)
	case found.SHA256 != m.Snapshot.SHA256:
		r.damage(SnapshotForeign, "%s is intact, but its SHA-256 is %.12s, not %.12s", SnapshotFile, found.SHA256, m.Snapshot.SHA256)
	case found.Damage != "":
		r.damage(DatabaseDamaged, "%v: %s", errDatabaseDamaged, found.Damage)
	default:
		r.compare(m, found.Contents)
		r.EncryptedWith = found.Contents.EncryptedWith
	}
	r.checkArchive(keys, m, want.Openers)
	r.Whole = len(r.Damage) == 0
	return r
}

// IsOf reports whether the manifest is of the expected cluster.
func (m Manifest) IsOf(want Expected) bool {
	var r Report
	r.checkCluster(m, want)
	return len(r.Damage) == 0
}
