package gate

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/session"
)

// OtherMastersHealthy checks that all other masters run their components, vote, and have a
// stable leader.
func OtherMastersHealthy(s *session.Session, ih inventory.Host) phase.Check {
	op := MemberRestart(ih)
	return OtherMastersHealthyDuring(s, op, quorum.Want{}, func(ih inventory.Host) phase.Check { return ComponentsRunning(s, ih) })
}

// OtherMastersHealthyDuring checks that quorum holds during op, and that every other master
// passes healthy.
func OtherMastersHealthyDuring(s *session.Session, op quorum.Operation, want quorum.Want, healthy func(inventory.Host) phase.Check) phase.Check {
	return phase.Check{Name: "the masters other than " + op.Host + " to be healthy", Run: func(ctx context.Context) error {
		if s.Outage() != nil { // there are none
			return nil
		}
		want := want
		want.Op, want.Watch = &op, ReportWaiting(ctx)
		if _, err := s.Etcd.Gate(ctx, want, etcd.PreGateBudget); err != nil {
			return phase.Final(err)
		}
		for _, other := range s.Cluster.ControlPlanes() {
			if other.Name == op.Host {
				continue
			}
			if err := healthy(other).Run(ctx); err != nil {
				return err
			}
		}
		return nil
	}}
}
