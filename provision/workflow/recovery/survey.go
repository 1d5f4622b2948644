package recovery

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
)

// gather collects the facts about each master.
func (rc *recovery) gather() recoverFacts {
	answers, listed := map[string]*quorum.Status{}, map[string]bool{}
	rebuilt := rc.note != nil && rc.note.Done
	// After a rebuild only the new cluster counts: old members may have their own quorum.
	f := recoverFacts{quorum: rc.verdict.State.HasQuorum() && (!rebuilt || rc.verdict.ClusterID == rc.note.After)}
	f.full = rc.full && (!rebuilt || rc.verdict.ClusterID == rc.note.After)
	for _, m := range rc.verdict.Members {
		if m.Inputs == nil || m.Inputs.Last == nil {
			continue
		}
		s := m.Inputs.Last
		if m.Host != "" {
			answers[m.Host] = s
		}
		if rebuilt && s.ClusterID == rc.note.After {
			for _, l := range m.Inputs.Local {
				for _, url := range l.PeerURLs {
					listed[url] = true
				}
			}
			f.quorum = f.quorum || m.Inputs.Linearizable.OK()
		}
	}
	for _, ih := range rc.fullInventory.ControlPlanes() {
		m, here := rc.seen[ih.Name]
		s := recoveryMaster{name: ih.Name, unreachable: !here}
		status := answers[ih.Name]
		if here {
			s.bare = !m.Marker.Established && !m.Data
			s.missingFile, s.data = m.MissingFile, m.Data
			s.sick = rc.sick[ih.Name] != nil
			ofOldCluster := rebuilt && status != nil && status.ClusterID != rc.note.After
			s.returned = rebuilt && m.Data && (ofOldCluster || len(listed) > 0 && !listed[layout.PeerURL(ih)])
		}
		if status != nil {
			s.answers, s.revision, s.cluster = true, status.Revision, status.ClusterID
		} else if i := slices.IndexFunc(rc.offline, func(d offlineSnapshot) bool { return d.host == ih.Name }); i >= 0 {
			s.readOffline, s.revision, s.cluster = true, rc.offline[i].revision, rc.offline[i].cluster
			s.returned = s.returned || rebuilt && s.cluster != 0 && s.cluster != rc.note.After
		}
		f.masters = append(f.masters, s)
	}
	if rc.note != nil && !rc.note.Done {
		if f.oldQuorum = rc.oldClusterHasQuorum(); !f.oldQuorum && rc.canFinish() {
			rc.assessInterrupted(&f)
		}
	}
	for i, m := range f.masters {
		if n := rc.abandonedNote(m.name, f.oldQuorum || f.canRollBack); n != nil {
			seen := rc.seen[m.name]
			f.masters[i].abandonedData = n.CreatedDataOn(seen)
			f.masters[i].oldDataAside = (!seen.Data || n.CreatedDataOn(seen)) && n.OldDataToken(seen) != ""
		}
	}
	return f
}

// isFull reports whether etcd has quorum but rejects writes because a database is at its
// quota.
func (rc *recovery) isFull(ctx context.Context) bool {
	if !slices.ContainsFunc(rc.verdict.Alarms, func(a quorum.Alarm) bool { return a.Kind == quorum.KindNoSpace }) {
		return false
	}
	return rc.Etcd.ProbeSettled(ctx, etcd.Options{ReadOnly: true, NoSpace: true}).State.HasQuorum()
}

// reusableMasters returns the masters whose data and files the recovery can reuse. The others
// are removed or rejoin from scratch.
func (rc *recovery) reusableMasters() []inventory.Host {
	return slices.DeleteFunc(rc.Cluster.ControlPlanes(), func(ih inventory.Host) bool {
		i := slices.IndexFunc(rc.facts.masters, func(m recoveryMaster) bool { return m.name == ih.Name })
		return i < 0 || !rc.facts.masters[i].intact()
	})
}
