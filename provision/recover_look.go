package provision

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd"
)

// lastNote returns the newest restore note. Unfinished notes take precedence.
func (rc *recovery) lastNote() *restoreNote {
	var last *restoreNote
	for _, name := range slices.Sorted(maps.Keys(rc.seen)) {
		n := rc.seen[name].note
		if n == nil || n.Manifest.Cluster != rc.Cluster.Metadata.Name || last != nil && (!last.Done && n.Done || last.Done == n.Done && !n.Began.After(last.Began)) {
			continue
		}
		last = n
	}
	return last
}

// gather collects the facts about each master.
func (rc *recovery) gather() recoverFacts {
	answers, listed := map[string]*etcd.Status{}, map[string]bool{}
	anew := rc.note != nil && rc.note.Done
	// After a rebuild only the new cluster counts: old members may have their own quorum.
	f := recoverFacts{quorum: rc.now.State.HasQuorum() && (!anew || rc.now.ClusterID == rc.note.After)}
	f.full = rc.full && (!anew || rc.now.ClusterID == rc.note.After)
	for _, m := range rc.now.Members {
		if m.Inputs == nil || m.Inputs.Last == nil {
			continue
		}
		s := m.Inputs.Last
		if m.Host != "" {
			answers[m.Host] = s
		}
		if anew && s.ClusterID == rc.note.After {
			for _, l := range m.Inputs.Local {
				for _, url := range l.PeerURLs {
					listed[url] = true
				}
			}
			f.quorum = f.quorum || m.Inputs.Linearizable.OK()
		}
	}
	for _, ih := range rc.whole.ControlPlanes() {
		m, here := rc.seen[ih.Name]
		s := recoverSeen{name: ih.Name, away: !here}
		status := answers[ih.Name]
		if here {
			s.bare = !m.marker.Established && !m.data
			s.lacks, s.data = m.lacks, m.data
			of := anew && status != nil && status.ClusterID != rc.note.After
			s.returned = anew && m.data && (of || len(listed) > 0 && !listed[peerURL(ih)])
		}
		if status != nil {
			s.answers, s.revision, s.cluster = true, status.Revision, status.ClusterID
		} else if i := slices.IndexFunc(rc.read, func(d dataRead) bool { return d.host == ih.Name }); i >= 0 {
			s.read, s.revision, s.cluster = true, rc.read[i].revision, rc.read[i].cluster
		}
		f.masters = append(f.masters, s)
	}
	if rc.note != nil && !rc.note.Done {
		if f.holds = rc.holds(); !f.holds && rc.canFinish() {
			rc.weigh(&f)
		}
	}
	for i, m := range f.masters {
		if n := rc.given(m.name, f.holds || f.back); n != nil {
			seen := rc.seen[m.name]
			f.masters[i].foreign = n.made(seen)
			f.masters[i].kept = (!seen.data || n.made(seen)) && n.keptBy(seen) != ""
		}
	}
	return f
}

// weigh decides whether an interrupted run can resume, without which masters, and whether
// it can be rolled back.
func (rc *recovery) weigh(f *recoverFacts) {
	f.snapshot = rc.note.From
	forgot, served := rc.note.forgot(rc.whole, rc.seen)
	var gone, stuck []string
	serves, begun := f.quorum || f.full, false
	for _, ih := range rc.whole.ControlPlanes() {
		m, here := rc.seen[ih.Name]
		switch {
		case !rc.note.has(ih):
		case !here:
			stuck = append(stuck, ih.Name)
			gone = append(gone, ih.Name)
		case m.bare(), served && slices.Contains(forgot, ih.Name):
			gone = append(gone, ih.Name)
		default:
			serves = serves && m.renewed(rc.note.Token) == nil
			begun = begun || rc.note.made(m)
		}
	}
	if served && !serves && !f.quorum {
		return // The new cluster served and then lost quorum, so it is the one to recover.
	}
	f.halfDone, f.stuck = true, stuck
	if serves {
		f.without = gone
	}
	f.back = !served && !rc.started()
	f.takeBack = f.back && (!begun || len(gone) > 0)
}

// isFull reports whether etcd has quorum but rejects writes because a database is at its
// quota.
func (rc *recovery) isFull(ctx context.Context) bool {
	if !slices.ContainsFunc(rc.now.Alarms, func(a etcd.Alarm) bool { return a.Kind == etcd.KindNoSpace }) {
		return false
	}
	return rc.members.Judge(ctx, etcd.Options{ReadOnly: true, NoSpace: true}).State.HasQuorum()
}

// has reports whether a master takes part in this restore.
func (n restoreNote) has(ih inventory.Host) bool {
	return slices.Contains(strings.Split(n.Cluster, ","), ih.Name+"="+peerURL(ih))
}

// bestBackup selects the intact backup with the highest revision. Each restore raises
// revisions above all earlier ones. A newer backup may hold less, if its member was
// lagging.
func (rc *recovery) bestBackup(ctx context.Context) error {
	all, err := backup.In(rc.Backup.Directory, rc.Cluster.Metadata.Name).List()
	if err != nil {
		return err
	}
	slices.SortStableFunc(all, func(a, b backup.Entry) int {
		return cmp.Compare(b.Manifest.Snapshot.Revision, a.Manifest.Snapshot.Revision)
	})
	want := rc.Expected
	want.Cluster, want.CASHA256 = rc.Cluster.Metadata.Name, CAFingerprint(ctx, rc.Site)
	for _, e := range all {
		if e.Err != nil {
			continue
		}
		r, err := backup.Verify(ctx, e.Path, want)
		if err != nil {
			return err
		}
		if r.Whole {
			rc.best = *r.Manifest
			rc.facts.backup, rc.facts.backupRevision, rc.facts.backupCluster = e.Path, rc.best.Snapshot.Revision, rc.best.ClusterID
			return nil
		}
	}
	return nil
}
