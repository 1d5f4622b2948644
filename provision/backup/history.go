package backup

import (
	"net/url"
	"slices"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// A history is the life of one etcd cluster ID. Each restore and each recovery begins a new one. A cluster that
// was restored to spare hosts has the name and the CA of the one that it came from, and that one may still run.
// So only the history tells their backups apart.

// SameHistory reports whether two backups are of one cluster ID under one CA set.
func (m Manifest) SameHistory(other Manifest) bool {
	return m.ClusterID == other.ClusterID && m.CASHA256 == other.CASHA256
}

// PeerAddresses returns the addresses of the backup's members.
func (m Manifest) PeerAddresses() (all []string) {
	for _, member := range m.Members {
		if u, err := url.Parse(member.PeerURL); err == nil && u.Hostname() != "" {
			all = append(all, u.Hostname())
		}
	}
	return all
}

// RanOn reports whether one of the backup's members had one of these addresses. Without members, it may have.
func (m Manifest) RanOn(addresses []string) bool {
	own := m.PeerAddresses()
	return len(own) == 0 || slices.ContainsFunc(own, func(a string) bool { return slices.Contains(addresses, a) })
}

// Owner tells a cluster's backups from those of its namesakes, without asking a host.
type Owner struct {
	Masters []string          // their addresses
	Also    []quorum.MemberID // histories that the operator has named
}

// histories returns those that ran on the masters, newest first. all is sorted newest first.
func (o Owner) histories(all []Entry) (ids []quorum.MemberID) {
	for _, e := range all {
		if m := e.Manifest; e.Err == nil && m.RanOn(o.Masters) && !slices.Contains(ids, m.ClusterID) {
			ids = append(ids, m.ClusterID)
		}
	}
	return ids
}

// Past selects the backups of every history that ran on the masters. all is sorted newest first.
// A trial's backups and production's never count together, even if both ran at the same addresses.
func (o Owner) Past(all []Entry) func(Manifest) bool {
	trial := o.InTrial(all)
	alike := slices.DeleteFunc(slices.Clone(all), func(e Entry) bool { return e.Manifest.Snapshot.Trial != trial })
	return o.selects(o.histories(alike))
}

// InTrial reports whether the newest backup from the masters is that of a trial restore.
func (o Owner) InTrial(all []Entry) bool {
	i := slices.IndexFunc(all, func(e Entry) bool { return e.Err == nil && e.Manifest.RanOn(o.Masters) })
	return i >= 0 && all[i].Manifest.Snapshot.Trial
}

// Current selects only those of the newest. It is for a place that others can write to: spare hosts in a network
// of their own may have the same addresses, and their backups must not displace these.
func (o Owner) Current(all []Entry) func(Manifest) bool {
	ids := o.histories(all)
	return o.selects(ids[:min(len(ids), 1)])
}

func (o Owner) selects(ids []quorum.MemberID) func(Manifest) bool {
	return func(m Manifest) bool {
		return slices.Contains(ids, m.ClusterID) || slices.Contains(o.Also, m.ClusterID)
	}
}
