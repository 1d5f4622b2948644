package quorum

import "slices"

// Outvoted returns the hosts whose etcd serves a cluster of its own, while a healthy majority of the voters
// serves this one. The verdict is SPLIT then, but it is certain which side is right.
func (v Verdict) Outvoted() (hosts []string) {
	masters := 0
	for _, m := range v.Members {
		if m.Host != "" {
			masters++
		}
		if m.ServesOther && m.Host != "" {
			hosts = append(hosts, m.Host)
		}
	}
	if !v.Proven || v.Healthy < v.Quorum || 2*v.Healthy <= masters { // a cluster of one has its own quorum, too
		return nil
	}
	return hosts
}

// leadsAlone reports whether a voter has been made a cluster of one. Its IDs do not show that: etcdutl derives
// the same ones for the first master as kubeadm did.
func (a *assessment) leadsAlone(v *View) bool {
	return a.v.Proven && len(a.list) > 1 && len(v.Local) == 1 && v.Last.Leader == v.Last.MemberID && v.Last.Leader != a.v.LeaderID
}

// withoutEchoes drops the views that show a host's member a second time. A member that was restored with
// etcdutl's defaults lists itself at localhost, so it is also probed as a ghost, and would vote twice.
func withoutEchoes(views []View) []View {
	if !slices.ContainsFunc(views, func(v View) bool { return len(v.Local) > 1 }) { // an only master that has moved
		return views
	}
	return slices.DeleteFunc(slices.Clone(views), func(ghost View) bool {
		return ghost.Host == "" && ghost.Last != nil && slices.ContainsFunc(views, func(own View) bool {
			alone := own.Host != "" && own.Last != nil && len(own.Local) == 1
			return alone && own.Last.ClusterID == ghost.Last.ClusterID && own.Last.MemberID == ghost.Last.MemberID
		})
	})
}
