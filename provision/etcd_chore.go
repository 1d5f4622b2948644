package provision

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/phase"
)

// onRunningCluster returns a workflow that needs every host and a running cluster, but
// no bundle. decide returns its stages.
func onRunningCluster(verb string, decide func(context.Context, *apply) ([]phase.Stage, error)) Workflow {
	return Workflow{Verb: verb, Open: func(_ context.Context, s *Site) (Job, error) {
		k := &apply{Site: s}
		var stages []phase.Stage
		begin := func(ctx context.Context) (err error) {
			if err := k.findFirst(ctx); err != nil {
				return err
			}
			if !k.established {
				return &ConflictError{What: "there is no running cluster on the hosts of the inventory", Why: "no master is marked as part of it", Run: "ha-install apply INVENTORY, which creates it"}
			}
			stages, err = decide(ctx, k)
			return err
		}
		return Job{Begin: begin, Stages: func() []phase.Stage { return stages }, Inputs: k.planInputs}, s.RequireAll()
	}}
}

// look returns etcd's current state without writing to it.
func (c *apply) look(ctx context.Context) etcd.Verdict {
	return c.members.Look(ctx, etcd.Options{ReadOnly: true})
}

// leaderLast returns the masters with the etcd leader last, so that leadership moves once.
func (c *apply) leaderLast(v etcd.Verdict) []inventory.Host {
	masters := c.Cluster.ControlPlanes()
	leads := func(h inventory.Host) int {
		if m, _ := v.Find(0, peerURL(h)); m.Leader {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(masters, func(a, b inventory.Host) int { return cmp.Compare(leads(a), leads(b)) })
	return masters
}

// MoveLeader moves etcd leadership to the named master or, if to is "", to the healthy
// follower with the fastest disk.
func MoveLeader(to string) Workflow {
	return onRunningCluster("etcd move-leader", func(ctx context.Context, k *apply) ([]phase.Stage, error) {
		v := k.members.Look(ctx, etcd.Options{ReadOnly: true, Disk: true})
		target, err := k.successor(v, to)
		if err != nil {
			return nil, err
		}
		return []phase.Stage{phase.One(k.moving(cmp.Or(v.LeaderName, "nobody"), target))}, nil
	})
}

// successor picks the new leader.
func (c *apply) successor(v etcd.Verdict, to string) (etcd.Member, error) {
	if to == "" {
		m, ok := v.Successor()
		if !ok {
			return m, &NotWholeError{State: v.State, Problems: append([]string{"no healthy follower can take over etcd leadership"}, v.Reasons...)}
		}
		return m, nil
	}
	ih, ok := c.Cluster.HostByName(to)
	if !ok || ih.Role != inventory.RoleControlPlane {
		return etcd.Member{}, &ConflictError{What: to + " is not a master in the inventory" + c.Cluster.SuggestHost(to), Why: "etcd members run only on masters", Run: "ha-install etcd members INVENTORY, which lists them"}
	}
	m, _ := v.Find(0, peerURL(ih))
	if m.Role != etcd.Voter || !m.Healthy {
		return m, &NotWholeError{State: v.State, Problems: []string{fmt.Sprintf("%s cannot lead: it is %s %s", to, m.State, m.Why)}}
	}
	return m, nil
}

func (c *apply) moving(from string, to etcd.Member) phase.Phase {
	leads := func(ctx context.Context) error {
		v := c.look(ctx)
		if m, _ := v.Find(to.ID, ""); v.LeaderID != to.ID || !m.Healthy { // the others may still report a dead member as leader
			return fmt.Errorf("%s leads, expected %s", cmp.Or(v.LeaderName, "nobody"), to.Name)
		}
		return nil
	}
	quorum := func(title string) phase.Check { return c.quorumWith(etcd.Want{What: title}) }
	return phase.Phase{
		Name:  "move-leader",
		Done:  func(ctx context.Context) (bool, error) { return leads(ctx) == nil, nil },
		Needs: []phase.Check{quorum("before leadership moves to " + to.Name)},
		Do:    func(ctx context.Context) error { return c.moveLeader(ctx, to.ID) },
		Gate:  []phase.Check{quorum(to.Name + " leads"), {Name: to.Name + " to lead etcd", Run: leads}},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeRun, Name: "etcd's leadership", Text: "from " + from + " to " + to.Name}}, nil
		},
	}
}
