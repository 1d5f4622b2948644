package maintain

import (
	"context"
	"errors"
	"fmt"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcddata"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/units"
	"github.com/ha-install/ha-install/templates/timing"
)

// DisarmAlarms clears NOSPACE alarms and their cause. It compacts old revisions, then
// defragments each member to release the space. If that freed enough, it disarms the
// alarms and verifies a write. In any other order the next write would raise them again.
func DisarmAlarms() session.Workflow {
	w := onMembers("etcd alarms disarm", func(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
		v := etcddata.Verdict(ctx, k.Session)
		if err := requireNoAlarms("disarm", v, quorum.KindCorrupt); err != nil {
			return nil, err
		}
		// compact comes first, because its prerequisite names the way out if a master is missing.
		stages := []phase.Stage{phase.One(compact(k.Session)), phase.One(balancer.ReadmitAll(k.Session))}
		for _, ih := range etcddata.LeaderLast(k.Session, v) {
			stages = append(stages, phase.Chain(freeSpace(k, ih)...))
		}
		return append(stages, phase.One(disarm(k.Session)), phase.One(verifyVoters(k.Session))), nil
	})
	// A restored cluster may fill up before its restore finishes. The gates require that
	// all members vote in one cluster.
	w.DuringRestore = true
	return onlyMembers(inTurns(w))
}

func noAlarm(ctx context.Context, s *session.Session) (bool, error) {
	alarms, err := etcddata.NoSpaceAlarms(ctx, s)
	return len(alarms) == 0, err
}

// quorumDespiteAlarms is the quorum gate for use while etcd rejects writes.
func quorumDespiteAlarms(s *session.Session, title string) phase.Check {
	return gate.QuorumWith(s, quorum.Want{What: title, AllHealthy: true, NoSpace: true})
}

// allMembersRun is the first gate. The usual ways to bring a member back need an etcd that takes writes.
func allMembersRun(s *session.Session) phase.Check {
	check := quorumDespiteAlarms(s, "before revisions are compacted")
	run := check.Run
	check.Run = func(ctx context.Context) error {
		err := run(ctx)
		if refused, is := errors.AsType[*quorum.Error](err); is && refused.Verdict.State == quorum.Degraded {
			refused.Run = "start each member that is down, then the same command again; " +
				"if one cannot start: ha-install recover --way survivor INVENTORY, which rebuilds the cluster from the others and frees space"
		}
		return err
	}
	return check
}

func compact(s *session.Session) phase.Phase {
	return phase.Phase{
		Name: "compact", Done: func(ctx context.Context) (bool, error) { return noAlarm(ctx, s) },
		Needs:       []phase.Check{allMembersRun(s)},
		Do:          func(ctx context.Context) error { return etcddata.CompactAll(ctx, s) },
		Gate:        []phase.Check{quorumDespiteAlarms(s, "revisions are compacted")},
		GateTimeout: timing.RestartTimeout,
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeRun,
			Name: "etcd's old revisions",
			Text: "compacted: what keys were before is forgotten; clients that watch from an older revision begin anew",
		}),
	}
}

// freeSpace blocks a member also where fewer than three cannot spare one. Their quorum commits no write
// under the alarm, and nothing else would ever end it.
func freeSpace(k *node.Kit, ih inventory.Host) []phase.Phase {
	t := defragmentUnderAlarm(k.Session, ih)
	if len(k.Cluster.ControlPlanes()) >= controlplane.MinMastersToHarden {
		return t.Phases(k)
	}
	return []phase.Phase{{
		Name: t.Name, Host: ih.Name, Done: t.Done, After: t.After, Explain: t.Explain, Foresee: t.Foresee,
		Do: func(ctx context.Context) error {
			if len(k.Cluster.ControlPlanes()) > 1 {
				if err := controlplane.MoveLeadershipFrom(ctx, k.Session, ih); err != nil {
					return err
				}
			}
			return t.Change(ctx, false)
		},
		Gate: []phase.Check{quorumDespiteAlarms(k.Session, t.Name+" "+ih.Name)}, GateTimeout: timing.RestartTimeout,
	}}
}

// defragmentUnderAlarm defragments one member under a NOSPACE alarm. Nodes and leaders cannot renew
// their leases then, so its gates check neither.
func defragmentUnderAlarm(s *session.Session, ih inventory.Host) controlplane.Turn {
	explain := func(ctx context.Context) ([]phase.Change, error) {
		return explainDefragment(ctx, s, ih, etcd.Options{NoSpace: true})
	}
	return controlplane.Turn{
		Name: "defragment", Host: ih, Exceptions: controlplane.Exceptions{Defragments: true, NoSpace: true},
		Done: func(ctx context.Context) (bool, error) {
			if none, err := noAlarm(ctx, s); none || err != nil {
				return none, err
			}
			member, err := s.Etcd.MemberStatus(ctx, ih.Name) // an earlier run may have defragmented it
			return err == nil && etcddata.BelowQuota(member) && !etcddata.WorthDefragmenting(member), err
		},
		Change:  func(ctx context.Context, _ bool) error { return defragmentMember(ctx, s, ih) },
		After:   []string{"compact"}, // compaction frees the space that this releases
		Explain: explain,
		Foresee: func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
			changes, err := explain(ctx)
			return phase.ToChange, changes, err
		},
	}
}

func disarm(s *session.Session) phase.Phase {
	return phase.Phase{
		Name: "disarm", Done: func(ctx context.Context) (bool, error) { return noAlarm(ctx, s) },
		Needs: []phase.Check{quorumDespiteAlarms(s, "before alarms are disarmed"), allBelowQuota(s)},
		Do:    func(ctx context.Context) error { return etcddata.DisarmAll(ctx, s) },
		Gate: []phase.Check{{Name: "the alarms to be gone", Run: func(ctx context.Context) error {
			alarms, err := etcddata.NoSpaceAlarms(ctx, s)
			if err == nil && len(alarms) > 0 {
				err = fmt.Errorf("member %s has a %s alarm", alarms[0].Member, alarms[0].Kind)
			}
			return err
		}}},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeRun,
			Name: "etcd's alarms",
			Text: "taken back, if there is room in every database then",
		}),
	}
}

// allBelowQuota checks that every database has free space.
func allBelowQuota(s *session.Session) phase.Check {
	return phase.Check{Name: "free space in every database", Run: func(ctx context.Context) error {
		all, err := etcddata.Statuses(ctx, s)
		if err != nil {
			return err
		}
		for i, member := range all {
			if etcddata.BelowQuota(member) {
				continue
			}
			return phase.Final(&quorum.Error{
				What: "disarm", Verdict: etcddata.Verdict(ctx, s),
				Reason: fmt.Sprintf("the database of %s still has %s of a quota of %s after compaction and defragmentation; the next write would raise the alarm again",
					s.Remaining(s.Cluster.ControlPlanes())[i].Name, units.Bytes(member.DBSize), units.Bytes(member.DBQuota)),
				Run: "delete objects that are not needed (deleting works while the alarm is raised), or raise quota-backend-bytes of etcd in its manifest on each master, and in the inventory too, since an upgrade or restore regenerates the manifest; then the same command again",
			})
		}
		return nil
	}}
}
