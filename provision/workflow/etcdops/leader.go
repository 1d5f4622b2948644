package etcdops

import (
	"cmp"
	"context"
	"fmt"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/step/node"
)

// MoveLeader moves etcd leadership to the named master or, if to is "", to the healthy
// follower with the fastest disk.
func MoveLeader(to string) session.Workflow {
	return onMembers("etcd move-leader", func(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
		v := k.Etcd.Probe(ctx, etcd.Options{ReadOnly: true, Disk: true})
		target, err := successor(k.Session, v, to)
		if err != nil {
			return nil, err
		}
		return []phase.Stage{phase.One(moveLeaderPhase(k.Session, cmp.Or(v.LeaderName, "nobody"), target))}, nil
	})
}

// successor picks the new leader.
func successor(s *session.Session, v quorum.Verdict, to string) (quorum.Member, error) {
	if to == "" {
		m, ok := v.Successor()
		if !ok {
			return m, &gate.UnhealthyError{State: v.State, Problems: append([]string{"no healthy follower can take over etcd leadership"}, v.Reasons...)}
		}
		return m, nil
	}
	ih, ok := s.Cluster.HostByName(to)
	if !ok || ih.Role != inventory.RoleControlPlane {
		return quorum.Member{}, &failure.ConflictError{
			What: to + " is not a master in the inventory" + s.Cluster.SuggestHost(to),
			Why:  "etcd members run only on masters",
			Run:  "ha-install etcd members INVENTORY, which lists them",
		}
	}
	m, _ := v.Find(0, layout.PeerURL(ih))
	if m.Role != quorum.Voter || !m.Healthy {
		return m, &gate.UnhealthyError{State: v.State, Problems: []string{fmt.Sprintf("%s cannot lead: it is %s %s", to, m.State, m.Why)}}
	}
	return m, nil
}

func moveLeaderPhase(s *session.Session, from string, to quorum.Member) phase.Phase {
	leads := func(ctx context.Context) error {
		v := etcddata.Verdict(ctx, s)
		if m, _ := v.Find(to.ID, ""); v.LeaderID != to.ID || !m.Healthy { // the others may still report a dead member as leader
			return fmt.Errorf("%s leads, expected %s", cmp.Or(v.LeaderName, "nobody"), to.Name)
		}
		return nil
	}
	quorate := func(title string) phase.Check { return gate.QuorumWith(s, quorum.Want{What: title}) }
	return phase.Phase{
		Name:    "move-leader",
		Done:    func(ctx context.Context) (bool, error) { return leads(ctx) == nil, nil },
		Needs:   []phase.Check{quorate("before leadership moves to " + to.Name)},
		Do:      func(ctx context.Context) error { return controlplane.MoveLeadershipTo(ctx, s, to.ID) },
		Gate:    []phase.Check{quorate(to.Name + " leads"), {Name: to.Name + " to lead etcd", Run: leads}},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeRun, Name: "etcd's leadership", Text: "from " + from + " to " + to.Name}),
	}
}
