package etcddata

import (
	"context"
	"maps"
	"path/filepath"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/ferry"
	"github.com/ha-install/ha-install/provision/etcd/diskspace"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/snapshot/onmasters"
)

// Source is the snapshot from which the new members are built.
type Source struct {
	Dir, File string // on this machine; for a backup on a master, File is empty and Dir may be a URL
	Sum       string // SHA-256 of the whole file, in hex
	Size      int64  // of the whole file, in bytes
	Manifest  backup.Manifest
	// Holders are the masters that may have a copy; nil means those of the rebuild.
	Holders  *session.Session
	onMaster *onmasters.Verified
}

// SourceOnMaster returns the snapshot of a backup that a master has verified. dir names it in notes and messages.
func SourceOnMaster(v *onmasters.Verified, dir string) Source {
	return Source{Dir: dir, Sum: v.Sum, Size: v.Manifest.Snapshot.Bytes, Manifest: v.Manifest, onMaster: v}
}

// LiesOn reports whether the backup was verified on that master.
func (s Source) LiesOn(master string) bool { return s.onMaster != nil && s.onMaster.Host == master }

// Records returns the wanted records of the snapshot. Of one on a master, it has only those of ferry.Inspection.
func (s Source) Records(wanted func(key string) bool) (map[string][]byte, error) {
	if s.onMaster == nil {
		return backup.Records(s.File, wanted)
	}
	records := maps.Clone(s.onMaster.Records)
	maps.DeleteFunc(records, func(key string, _ []byte) bool { return !wanted(key) })
	return records, nil
}

// Revisions returns the revision of the last write to each key of the snapshot. One on a master is read there.
func (s Source) Revisions(ctx context.Context, hosts *session.Session) (map[string]int64, error) {
	if s.onMaster == nil {
		return backup.Revisions(ctx, s.File)
	}
	return ferry.Revisions(ctx, hosts.On(s.onMaster.Host), s.onMaster.Snapshot(), s.Size)
}

// KeysFile returns the path of the backup's encrypted keys on this machine.
func (s Source) KeysFile() string {
	if s.onMaster != nil {
		return s.onMaster.Keys
	}
	return filepath.Join(s.Dir, backup.KeysFile)
}

// VerifiedSource verifies a whole backup and returns its snapshot, without touching a host. A
// damaged backup yields a *backup.DamagedError.
func VerifiedSource(ctx context.Context, dir string, want backup.Expected, cluster string) (Source, error) {
	want.Cluster = cluster
	r, err := backup.Verify(ctx, dir, want)
	if err == nil {
		err = r.Err()
	}
	if err != nil {
		return Source{}, err
	}
	s := Source{Dir: r.Path, File: filepath.Join(r.Path, backup.SnapshotFile), Manifest: *r.Manifest}
	s.Sum, s.Size, err = hostfiles.SumLocal(s.File)
	return s, err
}

// hostPath returns the snapshot's path on a master during the restore.
func (s Source) hostPath() string { return state.SnapshotPath(s.Sum) }

// revisionBumpStep is the revision bump that upstream advises. Watches from before the restore
// must find their revision compacted. Otherwise they would wait for future revisions and
// mistake new ones for ones they know.
const revisionBumpStep = 1_000_000_000

// RevisionBump returns the bump that lifts a snapshot's revision above every revision seen.
func RevisionBump(snapshot, seen int64) int64 {
	return (max(seen-snapshot, 0)/revisionBumpStep + 1) * revisionBumpStep
}

// LossOf compares the members' revision with a snapshot's. Without quorum the count is
// unknown, because the remaining members may lag.
func LossOf(m backup.Manifest, now quorum.Verdict, at time.Time) state.Loss {
	l := state.Loss{From: m.Moment(), To: at, Revisions: -1}
	if revision, cluster := NewestRevision(now); revision > 0 && cluster == m.ClusterID && now.State.HasQuorum() {
		l.Revisions = max(revision-m.Snapshot.Revision, 0)
	}
	return l
}

// NewestRevision returns the highest revision that a member reports, and that member's
// cluster ID; 0 if none answers.
func NewestRevision(v quorum.Verdict) (revision int64, cluster quorum.MemberID) {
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

// SourceOfNote returns the snapshot of an interrupted recovery.
func SourceOfNote(n state.RestoreNote) Source {
	return Source{Dir: n.From, File: filepath.Join(n.From, backup.SnapshotFile), Sum: n.SHA256, Size: n.Bytes, Manifest: n.Manifest}
}

// DiskSlack is the space needed beyond the snapshot and its unpacked copy, in bytes.
// etcd allocates its log 64 MB at a time.
const DiskSlack = diskspace.Slack
