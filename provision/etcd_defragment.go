package provision

import (
	"context"
	"fmt"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/units"
)

// Defragmenting is worth the pause if it frees at least worthBytes and worthRatio of the
// database. Near the quota, worthBytes is enough.
const (
	worthRatio = 0.2
	worthBytes = 8 << 20
)

// allHealthy is the gate condition for defragmenting. It includes the member itself: a
// partitioned or lagging member must be fixed first.
var allHealthy = etcd.Want{AllHealthy: true}

// Defragment defragments the members one at a time, the leader last. Unless all is set, it
// skips members with little space to free.
func Defragment(all bool) Workflow {
	return onRunningCluster("etcd defragment", func(ctx context.Context, k *apply) ([]phase.Stage, error) {
		v := k.look(ctx)
		if err := unalarmed("defragment", v, etcd.KindNoSpace, etcd.KindCorrupt); err != nil {
			return nil, err
		}
		stages := []phase.Stage{phase.One(k.readmitAll())}
		for _, ih := range k.leaderLast(v) {
			stages = append(stages, phase.Stage{Phases: []phase.Phase{k.defragment(ih, all), k.readmit(ih)}})
		}
		return append(stages, phase.One(k.votes())), nil
	})
}

// votes is the final gate: all members vote, accept a write and hold the same data.
func (c *apply) votes() phase.Phase {
	return phase.Phase{Name: "votes", Gate: []phase.Check{c.allVotes()}, GateTimeout: restartGate}
}

// defragment defragments one member while no alarm is active.
func (c *apply) defragment(ih inventory.Host, all bool) phase.Phase {
	return phase.Phase{
		Name: "defragment", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			s, err := c.members.Ask(ctx, ih.Name)
			if err != nil || all || worthwhile(s) {
				return false, err
			}
			phase.Tell(ctx, fmt.Sprintf("%s: the database has %s, of which %s are free: left as it is (--all does it anyway)", ih.Name, units.Bytes(s.DBSize), units.Bytes(s.DBSize-s.DBInUse)))
			return true, nil
		},
		Needs:       []phase.Check{c.othersCarryWhile(defragmenting(ih), allHealthy, c.columnRuns)},
		Do:          func(ctx context.Context) error { return c.rewrite(ctx, ih, allHealthy) },
		Undo:        func(ctx context.Context) error { return c.comeBack(ctx, ih) },
		Gate:        []phase.Check{c.quorum("defragment " + ih.Name), c.columnRuns(ih)},
		GateTimeout: restartGate,
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			return c.explainDefragment(ctx, ih, etcd.Options{ReadOnly: true})
		},
	}
}

func worthwhile(s etcd.Status) bool {
	free := s.DBSize - s.DBInUse
	return free >= worthBytes && (float64(free) >= worthRatio*float64(s.DBSize) || s.Fullness() >= etcd.QuotaWarn)
}

func defragmenting(ih inventory.Host) etcd.Operation {
	return etcd.Operation{Kind: etcd.OpDefragment, Host: ih.Name, PeerURL: peerURL(ih)}
}

// rewrite moves leadership off a master and drains it, then defragments its member once
// the quorum gate passes. It reports the size before and after.
func (c *apply) rewrite(ctx context.Context, ih inventory.Host, want etcd.Want) error {
	if err := c.leave(ctx, ih); err != nil {
		return err
	}
	if _, err := c.allowedWith(ctx, defragmenting(ih), want, etcd.PreGateBudget); err != nil {
		return err
	}
	before, err := c.members.Ask(ctx, ih.Name)
	if err == nil {
		err = c.members.Defragment(ctx, ih.Name)
	}
	if err != nil {
		return err
	}
	after, err := c.members.Ask(ctx, ih.Name)
	if err != nil {
		return err
	}
	phase.TellData(ctx, fmt.Sprintf("%s: the database had %s, it has %s", ih.Name, units.Bytes(before.DBSize), units.Bytes(after.DBSize)), phase.Data{"bytesBefore": before.DBSize, "bytesAfter": after.DBSize})
	return nil
}

func (c *apply) explainDefragment(ctx context.Context, ih inventory.Host, o etcd.Options) ([]phase.Change, error) {
	d := etcd.Project(c.members.Look(ctx, o), defragmenting(ih))
	changes := []phase.Change{{Kind: changeRun, Name: "etcd's database on " + ih.Name, Text: "written anew, without the room that is free in it; the member answers nobody meanwhile", Figures: figures(d.Before, d.After)}}
	changes = append(changes, c.explainDrain(ih)...)
	return changes, nil
}
