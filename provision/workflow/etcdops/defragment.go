package etcdops

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/step/node"
)

// Defragment defragments the members one at a time, the leader last. Unless all is set, it
// skips members with little space to free.
func Defragment(all bool) session.Workflow {
	w := onMembers("etcd defragment", func(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
		if err := k.RequireTunnels(ctx, k.Cluster.ControlPlanes()); err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(k.Cluster.ControlPlanes(), func(ih inventory.Host) bool { return !k.Facts[ih.Name].Etcd }); i >= 0 {
			return nil, &failure.ConflictError{
				What: k.Cluster.ControlPlanes()[i].Name + " has no etcd", Why: "it has not joined, or has lost its files; a member is blocked only while all others vote",
				Run: "ha-install status INVENTORY, and the command that it prints; then the same command again",
			}
		}
		v := etcddata.Verdict(ctx, k.Session)
		if err := requireNoAlarms("defragment", v, quorum.KindNoSpace, quorum.KindCorrupt); err != nil {
			return nil, err
		}
		if err := requireSpace(ctx, k.Session, all); err != nil {
			return nil, err
		}
		stages := []phase.Stage{phase.One(balancer.ReadmitAll(k.Session))}
		for _, ih := range etcddata.LeaderLast(k.Session, v) {
			stages = append(stages, phase.Chain(defragment(k.Session, ih, all).Phases(k)...))
		}
		return append(stages, phase.One(verifyVoters(k.Session))), nil
	})
	return inTurns(w)
}

// requireSpace refuses before the first member's turn, if a later one could not have its own. A member that
// does not answer is left to the gates.
func requireSpace(ctx context.Context, s *session.Session, all bool) error {
	return s.Each(ctx, s.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, _ host.Host) error {
		member, err := s.Etcd.MemberStatus(ctx, ih.Name)
		if err != nil || !all && !etcddata.WorthDefragmenting(member) {
			return nil
		}
		return controlplane.RequireSpaceToDefragment(ctx, s, ih, member)
	})
}

// defragment defragments one member while no alarm is active.
func defragment(s *session.Session, ih inventory.Host, all bool) controlplane.Turn {
	return controlplane.Turn{
		Name: "defragment", Host: ih, Exceptions: controlplane.Exceptions{Defragments: true},
		Done: func(ctx context.Context) (bool, error) {
			member, err := s.Etcd.MemberStatus(ctx, ih.Name)
			if err != nil || all || etcddata.WorthDefragmenting(member) {
				return false, err
			}
			phase.Tell(ctx, fmt.Sprintf("%s: the database has %s, of which %s are free: left as it is (--all does it anyway)",
				ih.Name, units.Bytes(member.DBSize), units.Bytes(member.DBSize-member.DBInUse)))
			return true, nil
		},
		Change: func(ctx context.Context, _ bool) error { return defragmentMember(ctx, s, ih) },
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			changes, err := explainDefragment(ctx, s, ih, etcd.Options{ReadOnly: true})
			if controlplane.BlocksForLong(ctx, s, ih) {
				changes = append(changes, phase.Change{
					Kind: phase.ChangeRun, Name: "kube-apiserver", Text: "restarted gracefully first, so that its clients move to the other masters",
				})
			}
			return changes, err
		},
	}
}

func defragmentOperation(ih inventory.Host) quorum.Operation {
	return quorum.Operation{Kind: quorum.OpDefragment, Host: ih.Name, PeerURL: layout.PeerURL(ih)}
}

// defragmentMember defragments a master's member, and reports its size before and after.
func defragmentMember(ctx context.Context, s *session.Session, ih inventory.Host) error {
	before, err := s.Etcd.MemberStatus(ctx, ih.Name)
	if err == nil {
		err = controlplane.DefragmentMember(ctx, s, ih)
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
	if len(s.Cluster.ControlPlanes()) >= controlplane.MinMastersToHarden {
		changes = append(changes, balancer.ExplainDrain(s, ih)...)
	}
	return changes, nil
}
