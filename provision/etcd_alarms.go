package provision

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/units"
)

// despite is the gate condition under NOSPACE alarms: all members healthy, but writes may fail.
var despite = etcd.Want{AllHealthy: true, NoSpace: true}

// DisarmAlarms clears NOSPACE alarms and their cause. It compacts old revisions, then
// defragments each member to release the space. If that freed enough, it disarms the
// alarms and verifies a write. In any other order the next write would raise them again.
func DisarmAlarms() Workflow {
	w := onRunningCluster("etcd alarms disarm", func(ctx context.Context, k *apply) ([]phase.Stage, error) {
		v := k.look(ctx)
		if err := unalarmed("disarm", v, etcd.KindCorrupt); err != nil {
			return nil, err
		}
		stages := []phase.Stage{phase.One(k.readmitAll()), phase.One(k.compact())}
		for _, ih := range k.leaderLast(v) {
			stages = append(stages, phase.Stage{Phases: []phase.Phase{k.makeRoom(ih), k.readmit(ih)}})
		}
		return append(stages, phase.One(k.disarm()), phase.One(k.votes())), nil
	})
	// A restored cluster may fill up before its restore finishes. The gates require that
	// all members vote in one cluster.
	w.DuringRestore = true
	return w
}

// unalarmed returns an *etcd.QuorumError if an alarm of one of the given kinds is active.
func unalarmed(what string, v etcd.Verdict, kinds ...string) error {
	for _, alarm := range v.Alarms {
		if !slices.Contains(kinds, alarm.Kind) {
			continue
		}
		m, _ := v.Find(alarm.Member, "")
		refused := &etcd.QuorumError{What: what, Verdict: v, Reason: fmt.Sprintf("%s (member %s) has raised a %s alarm", cmp.Or(m.Name, "an unknown host"), alarm.Member, alarm.Kind)}
		switch alarm.Kind {
		case etcd.KindNoSpace:
			refused.Reason += ": old revisions have to be compacted first, and members cannot be verified while writes fail"
			refused.Run = "ha-install etcd alarms disarm INVENTORY, which does all of it in order"
		default:
			refused.Reason += ": its data differs from the other members'; neither defragmenting nor disarming fixes that"
			refused.Run = "stop its etcd, then ha-install replace INVENTORY " + cmp.Or(m.Host, "HOST")
		}
		return refused
	}
	return nil
}

// full returns the active NOSPACE alarms, or an error if they cannot be determined. Other
// kinds are never disarmed; the gates fail on them.
func (c *apply) full(ctx context.Context) ([]etcd.Alarm, error) {
	v := c.look(ctx)
	if len(v.Alarms) == 0 && !v.State.HasQuorum() {
		return nil, &NotWholeError{State: v.State, Problems: v.Reasons}
	}
	return slices.DeleteFunc(slices.Clone(v.Alarms), func(a etcd.Alarm) bool { return a.Kind != etcd.KindNoSpace }), nil
}

func (c *apply) noAlarm(ctx context.Context) (bool, error) {
	alarms, err := c.full(ctx)
	return len(alarms) == 0, err
}

// despiteAlarms is the quorum gate for use while etcd rejects writes.
func (c *apply) despiteAlarms(title string) phase.Check {
	return c.quorumWith(etcd.Want{What: title, AllHealthy: true, NoSpace: true})
}

// statuses returns each member's status, in inventory order.
func (c *apply) statuses(ctx context.Context) ([]etcd.Status, error) {
	var all []etcd.Status
	for _, ih := range c.Cluster.ControlPlanes() {
		s, err := c.members.Ask(ctx, ih.Name)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

func (c *apply) compact() phase.Phase {
	return phase.Phase{
		Name: "compact", Done: c.noAlarm,
		Needs:       []phase.Check{c.despiteAlarms("before revisions are compacted")},
		Do:          c.compactAll,
		Gate:        []phase.Check{c.despiteAlarms("revisions are compacted")},
		GateTimeout: restartGate,
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeRun, Name: "etcd's old revisions", Text: "compacted: what keys were before is forgotten; clients that watch from an older revision begin anew"}}, nil
		},
	}
}

// compactAll compacts etcd up to its latest revision.
func (c *apply) compactAll(ctx context.Context) error {
	all, err := c.statuses(ctx)
	if err != nil {
		return err
	}
	revision := int64(0)
	for _, s := range all {
		revision = max(revision, s.Revision)
	}
	return c.members.Compact(ctx, revision)
}

// makeRoom defragments one member under a NOSPACE alarm. Nodes and leaders cannot renew
// their leases then, so its gates check neither.
func (c *apply) makeRoom(ih inventory.Host) phase.Phase {
	explain := func(ctx context.Context) ([]phase.Change, error) {
		return c.explainDefragment(ctx, ih, etcd.Options{NoSpace: true})
	}
	return phase.Phase{
		Name: "defragment", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			if none, err := c.noAlarm(ctx); none || err != nil {
				return none, err
			}
			s, err := c.members.Ask(ctx, ih.Name) // an earlier run may have defragmented it
			return err == nil && hasRoom(s) && !worthwhile(s), err
		},
		Needs:       []phase.Check{c.othersCarryWhile(defragmenting(ih), despite, c.apiReady)},
		Do:          func(ctx context.Context) error { return c.rewrite(ctx, ih, despite) },
		Undo:        func(ctx context.Context) error { return c.comeBack(ctx, ih) },
		Gate:        []phase.Check{c.despiteAlarms("defragment " + ih.Name), c.apiReady(ih)},
		GateTimeout: restartGate,
		After:       []string{"compact"}, // compaction frees the space that this releases
		Explain:     explain,
		Foresee: func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
			changes, err := explain(ctx)
			return phase.ToChange, changes, err
		},
	}
}

func (c *apply) disarm() phase.Phase {
	return phase.Phase{
		Name: "disarm", Done: c.noAlarm,
		Needs: []phase.Check{c.despiteAlarms("before alarms are disarmed"), c.rooms()},
		Do:    c.disarmAll,
		Gate: []phase.Check{{Name: "the alarms to be gone", Run: func(ctx context.Context) error {
			alarms, err := c.full(ctx)
			if err == nil && len(alarms) > 0 {
				err = fmt.Errorf("member %s has a %s alarm", alarms[0].Member, alarms[0].Kind)
			}
			return err
		}}},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: changeRun, Name: "etcd's alarms", Text: "taken back, if there is room in every database then"}}, nil
		},
	}
}

// disarmAll disarms all NOSPACE alarms.
func (c *apply) disarmAll(ctx context.Context) error {
	alarms, err := c.full(ctx)
	for _, alarm := range alarms {
		if err == nil {
			err = c.members.Disarm(ctx, alarm)
		}
	}
	return err
}

// hasRoom reports whether a database is far enough below its quota for the next write.
// etcd before 3.6 reports no quota, so it passes and that write decides.
func hasRoom(s etcd.Status) bool { return s.Fullness() < etcd.QuotaRefuse }

// rooms checks that every database has free space.
func (c *apply) rooms() phase.Check {
	return phase.Check{Name: "free space in every database", Run: func(ctx context.Context) error {
		all, err := c.statuses(ctx)
		if err != nil {
			return err
		}
		for i, s := range all {
			if hasRoom(s) {
				continue
			}
			return phase.Final(&etcd.QuorumError{
				What: "disarm", Verdict: c.look(ctx),
				Reason: fmt.Sprintf("the database of %s still has %s of a quota of %s after compaction and defragmentation; the next write would raise the alarm again", c.Cluster.ControlPlanes()[i].Name, units.Bytes(s.DBSize), units.Bytes(s.DBQuota)),
				Run:    "delete objects that are not needed (deleting works while the alarm is raised), or raise quota-backend-bytes of etcd in its manifest on each master, and in the inventory too, since an upgrade or restore regenerates the manifest; then the same command again",
			})
		}
		return nil
	}}
}
