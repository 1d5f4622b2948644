package judge

import "github.com/ha-install/ha-install/provision/etcd/quorum"

// withSnapshot decides a snapshot as `backup create` does, which also takes one from a voter without quorum.
func withSnapshot(decisions []quorum.Decision, v quorum.Verdict) []quorum.Decision {
	_, refusal := quorum.SnapshotSources(v)
	for i := range decisions {
		if d := &decisions[i]; d.Op.Kind == quorum.OpSnapshot && !d.Allowed && refusal == nil {
			d.Allowed, d.Reason, d.Run = true, "snapshot without quorum; it may lack the last writes", ""
		}
	}
	return decisions
}
