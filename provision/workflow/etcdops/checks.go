package etcdops

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// requireNoAlarms returns a *quorum.Error if an alarm of one of the given kinds is active.
func requireNoAlarms(what string, v quorum.Verdict, kinds ...string) error {
	for _, alarm := range v.Alarms {
		if !slices.Contains(kinds, alarm.Kind) {
			continue
		}
		m, _ := v.Find(alarm.Member, "")
		refused := &quorum.Error{
			What:    what,
			Verdict: v,
			Reason:  fmt.Sprintf("%s (member %s) has raised a %s alarm", cmp.Or(m.Name, "an unknown host"), alarm.Member, alarm.Kind),
		}
		switch alarm.Kind {
		case quorum.KindNoSpace:
			refused.Reason += ": old revisions have to be compacted first, and members cannot be verified while writes fail"
			refused.Run = "ha-install etcd alarms disarm INVENTORY, which does all of it in order"
		default:
			refused.Reason += ": its data differs from the other members'; neither defragmenting nor disarming fixes that"
			refused.Run = "stop its etcd, and clear the alarm with etcdctl alarm disarm on another master; then ha-install replace INVENTORY " + cmp.Or(m.Host, "HOST")
		}
		return refused
	}
	return nil
}

// verifyVoters is the final gate: all members vote, accept a write and hold the same data.
func verifyVoters(s *session.Session) phase.Phase {
	return phase.Phase{Name: "votes", Gate: []phase.Check{gate.AllMastersVote(s)}, GateTimeout: timing.RestartTimeout}
}
