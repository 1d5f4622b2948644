package maintain

import (
	"context"
	"fmt"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcddata"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/units"
	"github.com/ha-install/ha-install/templates/timing"
)

// allHealthy is the gate condition for defragmenting. It includes the member itself: a
// partitioned or lagging member must be fixed first.
var allHealthy = quorum.Want{AllHealthy: true}

// Defragment defragments the members one at a time, the leader last. Unless all is set, it
// skips members with little space to free.
func Defragment(all bool) session.Workflow {
	return node.OnRunningCluster("etcd defragment", func(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
		v := etcddata.Verdict(ctx, k.Session)
		if err := requireNoAlarms("defragment", v, quorum.KindNoSpace, quorum.KindCorrupt); err != nil {
			return nil, err
		}
		stages := []phase.Stage{phase.One(balancer.ReadmitAll(k.Session))}
		for _, ih := range etcddata.LeaderLast(k.Session, v) {
			stages = append(stages, phase.Stage{Phases: []phase.Phase{defragment(k.Session, ih, all), balancer.Readmit(k, ih)}})
		}
		return append(stages, phase.One(verifyVoters(k.Session))), nil
	})
}

// defragment defragments one member while no alarm is active.
func defragment(s *session.Session, ih inventory.Host, all bool) phase.Phase {
	running := func(other inventory.Host) phase.Check { return gate.ComponentsRunning(s, other) }
	return phase.Phase{
		Name: "defragment", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			member, err := s.Etcd.MemberStatus(ctx, ih.Name)
			if err != nil || all || etcddata.WorthDefragmenting(member) {
				return false, err
			}
			phase.Tell(ctx, fmt.Sprintf("%s: the database has %s, of which %s are free: left as it is (--all does it anyway)",
				ih.Name, units.Bytes(member.DBSize), units.Bytes(member.DBSize-member.DBInUse)))
			return true, nil
		},
		Needs:       []phase.Check{gate.OtherMastersHealthyDuring(s, defragmentOperation(ih), allHealthy, running)},
		Do:          func(ctx context.Context) error { return drainAndDefragment(ctx, s, ih, allHealthy) },
		Undo:        func(ctx context.Context) error { return balancer.ReenableIfReady(ctx, s, ih) },
		Gate:        []phase.Check{gate.Quorum(s, "defragment "+ih.Name), gate.ComponentsRunning(s, ih)},
		GateTimeout: timing.RestartTimeout,
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			return explainDefragment(ctx, s, ih, etcd.Options{ReadOnly: true})
		},
	}
}

func defragmentOperation(ih inventory.Host) quorum.Operation {
	return quorum.Operation{Kind: quorum.OpDefragment, Host: ih.Name, PeerURL: layout.PeerURL(ih)}
}

// drainAndDefragment moves leadership off a master and drains it, then defragments its member once
// the quorum gate passes. It reports the size before and after.
func drainAndDefragment(ctx context.Context, s *session.Session, ih inventory.Host, want quorum.Want) error {
	if err := controlplane.TakeOut(ctx, s, ih); err != nil {
		return err
	}
	if _, err := gate.AllowWith(ctx, s, defragmentOperation(ih), want, etcd.PreGateBudget); err != nil {
		return err
	}
	before, err := s.Etcd.MemberStatus(ctx, ih.Name)
	if err == nil {
		err = s.Etcd.Defragment(ctx, ih.Name)
	}
	if err != nil {
		return err
	}
	after, err := s.Etcd.MemberStatus(ctx, ih.Name)
	if err != nil {
		return err
	}
	phase.TellData(ctx, fmt.Sprintf("%s: the database had %s, it has %s", ih.Name, units.Bytes(before.DBSize), units.Bytes(after.DBSize)), phase.Data{"bytesBefore": before.DBSize, "bytesAfter": after.DBSize})
	return nil
}

func explainDefragment(ctx context.Context, s *session.Session, ih inventory.Host, o etcd.Options) ([]phase.Change, error) {
	d := quorum.Project(s.Etcd.Probe(ctx, o), defragmentOperation(ih))
	changes := []phase.Change{{
		Kind:    phase.ChangeRun,
		Name:    "etcd's database on " + ih.Name,
		Text:    "written anew, without the room that is free in it; the member answers nobody meanwhile",
		Figures: gate.QuorumFigures(d.Before, d.After),
	}}
	changes = append(changes, balancer.ExplainDrain(s, ih)...)
	return changes, nil
}
