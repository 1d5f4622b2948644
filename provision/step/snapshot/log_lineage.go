package snapshot

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
)

// Lineage says which history is meant. Revisions and times cannot: a trial, a namesake on other hosts, and old masters
// that came back all have the cluster's name and CA. The zero value knows only that no trial is meant.
type Lineage struct {
	// ClusterID is that of the history which the masters run, or ran last. It is 0 if none can tell.
	ClusterID quorum.MemberID
	Trial     bool
	// Recorded is the newest revision that a master's recorder has reported for that history.
	Recorded int64

	masters   []string // their addresses; none if the hosts may never have run the cluster
	witnesses []string // the addresses of those that name ClusterID
	formers   []quorum.MemberID
}

// Standing is how a backup relates to a lineage. A lower one is preferred, whatever the revisions are.
type Standing int

// The standings.
const (
	Own       Standing = iota // of the history that the masters run, or of one that may have followed it without them
	Former                    // of a history that a restore or a recovery has ended
	Elsewhere                 // of a namesake on other hosts
	OtherKind                 // a trial's for production, or production's for a trial
)

// Standing judges a backup by its manifest.
func (l Lineage) Standing(m backup.Manifest) Standing {
	known := l.ClusterID != 0
	switch {
	case known && m.ClusterID == l.ClusterID:
		return Own
	case m.Snapshot.Trial != l.Trial:
		return OtherKind
	case slices.Contains(l.formers, m.ClusterID):
		return Former
	case len(l.masters) > 0 && !m.RanOn(l.masters):
		return Elsewhere
	case known && (len(l.witnesses) == 0 || m.RanOn(l.witnesses)):
		return Former
	}
	return Own
}

// Describe says whose a backup is, in words that follow "it is".
func (l Lineage) Describe(m backup.Manifest) string {
	switch standing := l.Standing(m); {
	case standing == OtherKind && l.Trial:
		return "from production, and these masters run a trial"
	case standing == OtherKind:
		return "from a trial restore"
	case standing == Elsewhere:
		return "from a cluster of this name on other hosts"
	case standing == Former:
		return "from a history that these masters do not run now"
	case m.ClusterID == l.ClusterID:
		return "from the history that these masters ran last"
	}
	return "from a history that ran on the inventory's masters"
}

// MayHideTrial reports whether only the snapshot can tell that a backup is a trial's. Earlier releases left the mark
// out of the manifest if a master inspected the snapshot, which it does for the backup before a change.
func (l Lineage) MayHideTrial(m backup.Manifest) bool {
	return !l.Trial && !m.Snapshot.Trial && !m.Scheduled && m.ClusterID != l.ClusterID
}

// IsTrialKey reports whether a key of etcd marks its cluster as a trial.
func IsTrialKey(key string) bool { return strings.HasSuffix(key, backup.TrialKey) }

// LineageOf takes an inventory's word that its masters are the cluster's. It asks no host.
func LineageOf(c *inventory.Cluster) Lineage {
	return Lineage{masters: addressesOf(c.ControlPlanes()...)}
}

func addressesOf(hosts ...inventory.Host) (all []string) {
	for _, ih := range hosts {
		all = append(all, ih.Address)
		for _, ip := range ih.IPs() {
			all = append(all, ip.String())
		}
	}
	return all
}

// testimony is what one master knows of the history that it ran.
type testimony struct {
	master   string
	cluster  quorum.MemberID
	revision int64
	recorder bool
	trial    bool
}

// ReadLineage asks the recorders on the masters in seen. With their notes and the members in v, which may be empty, they
// name the history. c is the whole inventory. A master that fails is only one witness less.
func ReadLineage(ctx context.Context, s *session.Session, c *inventory.Cluster, seen map[string]state.Master, v quorum.Verdict) Lineage {
	ours := slices.DeleteFunc(c.ControlPlanes(), func(ih inventory.Host) bool { return seen[ih.Name].Marker.Cluster != c.Metadata.Name })
	recorders, _ := session.Gather(ctx, s, ours, func(ctx context.Context, _ inventory.Host, h host.Host) (st changelog.State, _ error) {
		data, err := system.ReadOptional(ctx, h, templates.LogStatePath)
		if len(data) == 0 {
			return st, err
		}
		return st, json.Unmarshal(data, &st)
	})
	var said []testimony
	for _, name := range slices.Sorted(maps.Keys(recorders)) {
		st := recorders[name]
		t := testimony{master: name, revision: st.Newest.Revision, recorder: true, trial: st.Trial}
		if t.cluster.UnmarshalText([]byte(st.History.ClusterID())) == nil {
			said = append(said, t)
		}
	}
	for _, m := range v.Members {
		if m.Inputs != nil && m.Inputs.Last != nil {
			said = append(said, testimony{master: m.Host, cluster: m.Inputs.Last.ClusterID, revision: m.Inputs.Last.Revision})
		}
	}
	var l Lineage
	if len(ours) > 0 {
		l = LineageOf(c)
	}
	return l.decide(c, seen, said)
}

// decide begins with the newest finished restore or recovery. Each one lifts the revisions above all earlier ones, so
// a higher revision of a history that no note has ended is that of a later one, whose notes are gone.
func (l Lineage) decide(c *inventory.Cluster, seen map[string]state.Master, said []testimony) Lineage {
	var last state.RestoreNote
	for _, name := range slices.Sorted(maps.Keys(seen)) {
		n := seen[name].Note
		if n == nil || n.Manifest.Cluster != c.Metadata.Name {
			continue
		}
		l.Trial = l.Trial || n.Manifest.Snapshot.Trial
		if !n.Done {
			continue
		}
		l.formers = append(l.formers, n.Before, n.Manifest.ClusterID, n.After)
		said = append(said, testimony{master: name, cluster: n.After})
		if !last.Done || n.Began.After(last.Began) {
			last = *n
		}
	}
	newest := testimony{cluster: last.After, revision: last.Revision}
	for _, t := range said {
		if t.revision > newest.revision && (t.cluster == newest.cluster || !slices.Contains(l.formers, t.cluster)) {
			newest = t
		}
	}
	l.ClusterID = newest.cluster
	for _, t := range said {
		if t.cluster != l.ClusterID {
			continue
		}
		l.Trial = l.Trial || t.trial
		if t.recorder {
			l.Recorded = max(l.Recorded, t.revision)
		}
		if ih, listed := c.HostByName(t.master); listed {
			l.witnesses = append(l.witnesses, addressesOf(ih)...)
		}
	}
	return l
}
