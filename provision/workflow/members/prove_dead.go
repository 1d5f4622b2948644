package members

import (
	"context"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
)

// confirmDead passes once the lost hosts are proven dead, at the addresses that etcd knows.
func (r *replacement) confirmDead(dead []*lostHost) phase.Phase {
	var known []inventory.Host
	for _, l := range dead {
		known = append(known, l.known)
	}
	return liveness.ConfirmDead(r.remaining.Session, known, func(v quorum.Verdict) error { return r.noQuorumError(v, nil) })
}

// stillDead probes a dead host again just before a removal.
func (r *replacement) stillDead(l *lostHost) []phase.Check {
	if l.sameName {
		return nil
	}
	return []phase.Check{liveness.StillDead(r.remaining.Session, []inventory.Host{l.Host}, len(r.lost) > 1)}
}

// confirmEtcdDown passes once etcd on a reachable master has stayed down for quorum.MinDead, as
// with missing or corrupt data. A member that hangs or recovers does not count as lost.
func (r *replacement) confirmEtcdDown(l *lostHost) phase.Phase {
	var since time.Time
	return phase.Phase{
		Name: "dead", Host: l.Name, GateTimeout: quorum.MinDead + etcd.PreGateBudget,
		Gate: []phase.Check{{Name: "etcd on " + l.Name + " to be down for " + quorum.MinDead.String(), Every: liveness.ProbeInterval, Run: func(ctx context.Context) error {
			v := r.target.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})
			if ctx.Err() != nil {
				return ctx.Err()
			}
			m, _ := v.Find(l.member.ID, "")
			if m.Healthy || m.State == quorum.MemberHung || m.State == quorum.MemberLate {
				return phase.Final(&liveness.AliveError{
					Host: l.Name,
					Seen: []string{fmt.Sprintf("etcd: its member %s is %s", l.member.ID, m.State)},
				})
			}
			if since.IsZero() {
				since = time.Now()
			}
			if down := time.Since(since); down < quorum.MinDead && !r.target.Planning() {
				return fmt.Errorf("it is %s, and has been down for %s: %s", m.State, down.Round(time.Second), m.Why)
			}
			return nil
		}}},
	}
}
