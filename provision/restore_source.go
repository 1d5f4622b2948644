package provision

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"filippo.io/age"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/units"
)

// RestoreOptions say what a cluster is restored from.
type RestoreOptions struct {
	From string // the directory of a backup on this machine
	// Expected holds further checks of the backup, such as identities that open its keys.
	Expected backup.Expected
	// Openers decrypt the backup's keys, which bare hosts need.
	Openers []age.Identity
	// Again repeats the restore of a backup that is already restored.
	Again bool
	// Backup says where the current data is backed up first.
	Backup BackupOptions
}

// restoreSource is the snapshot from which the new members are built.
type restoreSource struct {
	dir, file string // on this machine
	sum       string // SHA-256 of the whole file, in hex
	size      int64  // of the whole file, in bytes
	m         backup.Manifest
}

// sourceOf verifies a whole backup and returns its snapshot, without touching a host. A
// damaged backup yields a *backup.DamagedError.
func sourceOf(ctx context.Context, dir string, want backup.Expected, cluster string) (restoreSource, error) {
	want.Cluster = cluster
	r, err := backup.Verify(ctx, dir, want)
	if err == nil {
		err = r.Err()
	}
	if err != nil {
		return restoreSource{}, err
	}
	s := restoreSource{dir: r.Path, file: filepath.Join(r.Path, backup.SnapshotFile), m: *r.Manifest}
	s.sum, s.size, err = sumOfFile(s.file)
	return s, err
}

func sumOfFile(file string) (sum string, size int64, err error) {
	f, err := os.Open(file)
	if err != nil {
		return "", 0, err
	}
	defer f.Close()
	h := sha256.New()
	size, err = io.Copy(h, f)
	return hex.EncodeToString(h.Sum(nil)), size, err
}

// onHosts returns the snapshot's path on a master during the restore.
func (s restoreSource) onHosts() string { return snapshotPath(s.sum) }

// snapshotPath is where a master keeps the snapshot with this SHA-256 during a restore.
func snapshotPath(sum string) string { return restoreDir + "/" + sum[:min(16, len(sum))] + ".db" }

// bumpStep is the revision bump that upstream advises. Watches from before the restore
// must find their revision compacted. Otherwise they would wait for future revisions and
// mistake new ones for ones they know.
const bumpStep = 1_000_000_000

// bumpFor returns the bump that lifts a snapshot's revision above every revision seen.
func bumpFor(snapshot, seen int64) int64 {
	return (max(seen-snapshot, 0)/bumpStep + 1) * bumpStep
}

// Loss is what a restore discards: all writes after the snapshot.
type Loss struct {
	From time.Time `json:"from"` // when the snapshot was taken
	To   time.Time `json:"to"`   // when the cluster was inspected or stopped
	// Revisions counts the writes in between; -1 if unknown.
	Revisions int64 `json:"revisions"`
}

// String describes the loss in a sentence.
func (l Loss) String() string {
	const layout = "2006-01-02 15:04:05Z"
	text := fmt.Sprintf("all that was written between %s and %s (%s)", l.From.UTC().Format(layout), l.To.UTC().Format(layout), units.Seconds(l.To.Sub(l.From).Round(time.Second)))
	if l.Revisions < 0 {
		return text + "; the amount cannot be known: etcd had no quorum, or its history differs from the backup's"
	}
	return text + fmt.Sprintf(": %d revisions", l.Revisions)
}

// lossOf compares the members' revision with a snapshot's. Without quorum the count is
// unknown, because the remaining members may lag.
func lossOf(m backup.Manifest, now etcd.Verdict, at time.Time) Loss {
	l := Loss{From: m.Time, To: at, Revisions: -1}
	if revision, cluster := newestRevision(now); revision > 0 && cluster == m.ClusterID && now.State.HasQuorum() {
		l.Revisions = max(revision-m.Snapshot.Revision, 0)
	}
	return l
}

// newestRevision returns the highest revision that a member reports, and that member's
// cluster ID; 0 if none answers.
func newestRevision(v etcd.Verdict) (revision int64, cluster etcd.MemberID) {
	for _, m := range v.Members {
		if m.Inputs == nil || m.Inputs.Last == nil {
			continue
		}
		if s := m.Inputs.Last; s.Revision > revision {
			revision, cluster = s.Revision, s.ClusterID
		}
	}
	return revision, cluster
}
