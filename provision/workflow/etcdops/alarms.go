package etcdops

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/timing"
)

// DisarmAlarms clears NOSPACE alarms and their cause. It compacts old revisions, then
// defragments each member to release the space. If that freed enough, it disarms the
// alarms and verifies a write. In any other order the next write would raise them again.
//
// It needs only a quorum, because every way to bring a member back needs an etcd that takes writes.
func DisarmAlarms() session.Workflow {
	return withoutAbsent(func(absent absences) session.Workflow {
		// A restored cluster may fill up before its restore finishes. The gates require that
		// all members vote in one cluster.
		w := onMembers("etcd alarms disarm", func(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
			return disarming{Kit: k, absent: absent}.stages(ctx)
		})
		return inTurns(w)
	})
}

// disarming is one run. Its kit has only the masters whose members vote.
type disarming struct {
	*node.Kit
	absent absences
	// spares is set if the other masters can serve the clients of one that is blocked.
	spares bool
	// listsDiffer is set if they could, but a balancer does not know all of them, or has no list.
	listsDiffer bool
}

func (d disarming) stages(ctx context.Context) ([]phase.Stage, error) {
	v := etcddata.Verdict(ctx, d.Session)
	if err := requireNoAlarms("disarm", v, quorum.KindCorrupt); err != nil {
		return nil, err
	}
	listed, unread := d.allListed(ctx)
	serve := !d.absent.members && d.allServe(ctx)
	works, enough := serve && unread == nil, serve && len(d.Cluster.ControlPlanes()) >= controlplane.MinMastersToHarden
	d.spares = enough && works && listed
	d.listsDiffer = enough && !d.spares
	stages := []phase.Stage{phase.One(d.compact())}
	if works {
		stages = append(stages, phase.One(balancer.ReadmitAll(d.Session)))
	}
	for _, ih := range etcddata.LeaderLast(d.Session, v) {
		stages = append(stages, phase.Chain(d.freeSpace(ih)...))
	}
	return append(stages, phase.One(d.disarm()), phase.One(d.verify())), nil
}

// allServe reports whether each master's API server and HAProxy work. apply could repair neither under the alarm.
func (d disarming) allServe(ctx context.Context) bool {
	return d.Each(ctx, d.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, _ host.Host) error {
		if err := gate.APIReady(d.Session, ih).Run(ctx); err != nil || !d.Cluster.RunsHAProxy(ih) {
			return err
		}
		return gate.UnitActive(d.Session, ih, "haproxy").Run(ctx)
	}) == nil
}

// allListed reports whether the balancers know each master, as the drain of a turn demands. An interrupted
// remove has taken one out of their lists, and after an interrupted migrate endpoint some have no list yet.
func (d disarming) allListed(ctx context.Context) (bool, error) {
	balancers := slices.DeleteFunc(slices.Clone(d.Remaining(d.Cluster.Spec.Hosts)), func(ih inventory.Host) bool {
		return ih.Role == inventory.RoleWorker || !d.Cluster.RunsHAProxy(ih)
	})
	lacking, err := d.Where(ctx, balancers, func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) {
		view, err := balancer.APIServerBackend.ReadState(ctx, h)
		unknown := func(ih inventory.Host) bool { _, known := view.Server(ih.Name); return !known }
		return err == nil && slices.ContainsFunc(d.Cluster.ControlPlanes(), unknown), err
	})
	return len(lacking) == 0, err
}

func noAlarm(ctx context.Context, s *session.Session) (bool, error) {
	alarms, err := etcddata.NoSpaceAlarms(ctx, s)
	return len(alarms) == 0, err
}

// quorumDespiteAlarms is the quorum gate for use while etcd rejects writes.
func (d disarming) quorumDespiteAlarms(title string) phase.Check {
	if d.absent.members {
		return d.othersVote(title, etcd.Options{NoSpace: true})
	}
	return gate.QuorumWith(d.Session, quorum.Want{What: title, AllHealthy: true, NoSpace: true})
}

// othersVote passes whatever the absent members are: dead, at another address, or learners.
func (d disarming) othersVote(title string, o etcd.Options) phase.Check {
	return phase.Check{Name: "quorum", Run: func(ctx context.Context) error {
		v := d.absent.all.Probe(ctx, o)
		for _, ih := range d.Remaining(d.Cluster.ControlPlanes()) {
			if !votes(v, ih) {
				return &quorum.Error{What: title, Verdict: v, Reason: ih.Name + " is not a healthy voter", Run: "the same command again"}
			}
		}
		gate.ReportVerdict(ctx, v, title, nil)
		return nil
	}}
}

func (d disarming) verify() phase.Phase {
	p := verifyVoters(d.Session)
	if d.absent.members {
		p.Gate = []phase.Check{d.othersVote("verify", etcd.Options{Hash: true, HashUpTo: etcd.LiveHashLimit})}
	}
	return p
}

func (d disarming) compact() phase.Phase {
	s := d.Session
	return phase.Phase{
		Name: "compact", Done: func(ctx context.Context) (bool, error) { return noAlarm(ctx, s) },
		Needs:       []phase.Check{d.quorumDespiteAlarms("before revisions are compacted")},
		Do:          func(ctx context.Context) error { return etcddata.CompactAll(ctx, s) },
		Gate:        []phase.Check{d.quorumDespiteAlarms("revisions are compacted")},
		GateTimeout: timing.RestartTimeout,
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeRun,
			Name: "etcd's old revisions",
			Text: "compacted: what keys were before is forgotten; clients that watch from an older revision begin anew",
		}),
	}
}

// freeSpace blocks a member also where the others cannot spare one. Their quorum commits no write
// under the alarm, and nothing else would ever end it.
func (d disarming) freeSpace(ih inventory.Host) []phase.Phase {
	t := defragmentUnderAlarm(d.Session, ih)
	if d.spares {
		for _, name := range d.absent.masters { // the balancers may have their backends, but etcd has no members to miss
			t.Lost = append(t.Lost, inventory.Host{Name: name})
		}
		return t.Phases(d.Kit)
	}
	return []phase.Phase{{
		Name: t.Name, Host: ih.Name, Done: t.Done, After: t.After, Explain: t.Explain, Foresee: t.Foresee,
		Do: func(ctx context.Context) error {
			if len(d.Cluster.ControlPlanes()) > 1 && !d.absent.members {
				if err := controlplane.MoveLeadershipFrom(ctx, d.Session, ih); err != nil {
					return err
				}
			}
			if !d.listsDiffer {
				return t.Change(ctx, false)
			}
			return d.drainedWhereSpared(ctx, ih, func() error { return t.Change(ctx, false) })
		},
		Gate: []phase.Check{d.quorumDespiteAlarms(t.Name + " " + ih.Name)}, GateTimeout: timing.RestartTimeout,
	}}
}

// drainedWhereSpared runs block while a master is drained on each balancer that knows it, and has others for its clients.
func (d disarming) drainedWhereSpared(ctx context.Context, master inventory.Host, block func() error) error {
	views, _ := session.Gather(ctx, d.Session, d.Cluster.Balancers(), func(ctx context.Context, _ inventory.Host, h host.Host) (haproxy.View, error) {
		return balancer.APIServerBackend.ReadState(ctx, h) // one without a list sends it no clients
	})
	able := slices.DeleteFunc(d.Cluster.Balancers(), func(ih inventory.Host) bool {
		return haproxy.MayDrain(map[string]haproxy.View{ih.Name: views[ih.Name].Without(d.absent.masters...)}, master.Name) != nil
	})
	err := d.Each(ctx, able, func(ctx context.Context, _ inventory.Host, h host.Host) error {
		return balancer.APIServerBackend.Drain(ctx, h, master.Name, timing.DrainExpiry)
	})
	if err == nil {
		err = block()
	}
	return errors.Join(err, d.Each(ctx, able, func(ctx context.Context, _ inventory.Host, h host.Host) error {
		return balancer.APIServerBackend.Enable(ctx, h, master.Name)
	}))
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

func (d disarming) disarm() phase.Phase {
	s := d.Session
	return phase.Phase{
		Name: "disarm", Done: func(ctx context.Context) (bool, error) { return noAlarm(ctx, s) },
		Needs: []phase.Check{d.quorumDespiteAlarms("before alarms are disarmed"), allBelowQuota(s)},
		Do: func(ctx context.Context) error {
			if d.absent.members {
				phase.Tell(ctx, "warning: not all members take part. One that returns with a full database raises the alarm again; then repeat this command")
			}
			return etcddata.DisarmAll(ctx, s)
		},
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
