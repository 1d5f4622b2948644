package provision

import (
	"context"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates"
)

// join adds a master. Masters join one at a time, with a quorum check before and after.
func (a *apply) join(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "join", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			found, err := a.examineJoiner(ctx, ih)
			return err == nil && found.action() == joinNothing, err
		},
		Needs: []phase.Check{a.endpointFrom(ih)},
		Do: func(ctx context.Context) error {
			if err := a.awaitColumnStep(ctx, ih); err != nil {
				return err
			}
			found, err := a.examineJoiner(ctx, ih)
			if err != nil {
				return err
			}
			switch found.action() {
			case joinRefuse:
				return found.refusal(ih.Name)
			case joinFresh:
				err = a.addMember(ctx, ih)
			case joinTakeBack:
				phase.Tell(ctx, ih.Name+": an earlier join was interrupted before its etcd started; rolling it back")
				err = a.joinAnew(ctx, ih, found)
			case joinPromote:
				phase.Tell(ctx, ih.Name+": an earlier join was interrupted before promotion; resuming it")
				err = a.promote(ctx, ih, found.member.ID)
			}
			if err != nil {
				return err
			}
			return a.finishColumn(ctx, ih)
		},
		Undo: func(ctx context.Context) error {
			if err := a.awaitColumnStep(ctx, ih); err != nil {
				return err
			}
			found, err := a.examineJoiner(ctx, ih)
			if err != nil || found.voter() || found.action() == joinFresh {
				return err
			}
			return a.takeBack(ctx, ih, found)
		},
		Gate:        []phase.Check{a.quorumWithin("join "+ih.Name, ih), a.columnRuns(ih)},
		GateTimeout: joinGate,
		After:       []string{"init"},
		Explain:     func(ctx context.Context) ([]phase.Change, error) { return a.explainJoin(ctx, ih) },
		Foresee:     func(context.Context, []string) (phase.State, []phase.Change, error) { return a.foreseeJoin(ih) },
	}
}

// joinFacts is the observed state of a joining master.
type joinFacts struct {
	member   *etcd.Member // the member with the host's peer URL; nil if there is none
	data     bool         // there is an etcd data directory
	manifest bool         // there is an etcd manifest
	node     bool         // its Node exists and is marked as control plane
	verdict  etcd.Verdict
}

type joinAction int

const (
	joinFresh    joinAction = iota // no member, data or manifest
	joinNothing                    // already joined
	joinTakeBack                   // leftovers, or a learner that never started: remove, clean, join
	joinPromote                    // a running learner: wait for it and promote it
	joinFinish                     // it votes, but the rest of the join is missing
	joinRefuse                     // it votes and has lost its data: only a replacement helps
)

// action decides what the join has to do.
func (f joinFacts) action() joinAction {
	switch {
	case f.member == nil && !f.data && !f.manifest:
		return joinFresh
	case f.member == nil:
		return joinTakeBack
	case !f.voter() && f.data && f.manifest && !f.member.Unnamed:
		return joinPromote
	case !f.voter():
		return joinTakeBack
	case !f.data:
		return joinRefuse
	case !f.node:
		return joinFinish
	default:
		return joinNothing
	}
}

func (f joinFacts) voter() bool { return f.member != nil && f.member.Role == etcd.Voter }

func (f joinFacts) refusal(name string) error {
	return fmt.Errorf("%s is voter %s of the cluster, but its data directory %s is gone; starting it would rejoin an empty member under its old ID\n  remove the member by its ID first, then apply again", name, f.member.ID, etcdMember)
}

func (a *apply) examineJoiner(ctx context.Context, ih inventory.Host) (joinFacts, error) {
	var f joinFacts
	h, err := a.host(ih.Name)
	if err != nil {
		return f, err
	}
	seen, err := h.Stat(ctx, etcdManifest, etcdMember)
	if err != nil {
		return f, err
	}
	_, f.manifest = seen[etcdManifest]
	_, f.data = seen[etcdMember]
	verdict, err := a.proven(ctx, etcd.Want{What: "look at " + ih.Name, Learners: etcd.AnyLearners}, etcd.PreGateBudget)
	if err != nil {
		return f, err
	}
	f.verdict = verdict
	if m, ok := verdict.Find(0, peerURL(ih)); ok && m.ID != 0 {
		f.member = &m
	}
	f.node, err = a.listedAsMaster(ctx, ih)
	return f, err
}

// stillMembers rejects a master that was removed while powered off and came back
// uncleaned. Its static pods would wait for an etcd that is no longer a member.
func (a *apply) stillMembers() phase.Check {
	return phase.Check{Name: "etcd's member list", Run: func(ctx context.Context) error {
		v := a.members.Look(ctx, etcd.Options{ReadOnly: true})
		if !v.State.HasQuorum() {
			return fmt.Errorf("%s: %s", v.State, strings.Join(v.Reasons, "; "))
		}
		for _, ih := range a.Cluster.ControlPlanes() {
			if m, listed := v.Find(0, peerURL(ih)); a.facts[ih.Name].marker.Established && (!listed || m.Role == etcd.NoRole) {
				return phase.Final(&ConflictError{What: ih.Name + " was part of the cluster, but is no longer an etcd member", Why: "it was never cleaned: it was off during its removal, or the removal was interrupted",
					Run: "ha-install remove INVENTORY " + ih.Name + ", which cleans it and moves its data aside; then the same command again, which joins it"})
			}
		}
		return nil
	}}
}

// listedAsMaster reports whether the host's Node is marked as control plane. It retries on
// any API server, because one whose etcd has lost its leader does not answer.
func (a *apply) listedAsMaster(ctx context.Context, ih inventory.Host) (is bool, err error) {
	ask := func(ctx context.Context) error {
		client, err := a.anyAPI(ctx)
		if err != nil {
			return err
		}
		node, err := client.CoreV1().Nodes().Get(ctx, ih.Name, metav1.GetOptions{})
		is = err == nil && kube.IsControlPlane(node)
		if apierrors.IsNotFound(err) {
			return nil
		}
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, etcd.PreGateBudget)
	defer cancel()
	err = phase.Wait(ctx, phase.Check{Name: "the API to report on node " + ih.Name, Run: ask})
	return is, err
}

// joinAnew rolls back an interrupted join and starts over.
func (a *apply) joinAnew(ctx context.Context, ih inventory.Host, found joinFacts) error {
	if err := a.takeBack(ctx, ih, found); err != nil {
		return err
	}
	if err := a.prepareColumn(ctx, ih); err != nil {
		return err
	}
	return a.addMember(ctx, ih)
}

// takeBack rolls back a join. It removes the learner by ID, cleans the host, and
// reinstalls the node files and secrets. etcd's directory is moved aside, never deleted.
func (a *apply) takeBack(ctx context.Context, ih inventory.Host, found joinFacts) error {
	if found.member != nil {
		removing, cancel := context.WithTimeout(ctx, etcd.PreGateBudget)
		defer cancel()
		if err := a.members.Remove(removing, found.member.ID); err != nil {
			return fmt.Errorf("removing learner %s: %w", found.member.ID, err)
		}
	}
	h, err := a.host(ih.Name)
	if err != nil {
		return err
	}
	if err := cleanNode(ctx, h); err != nil {
		return err
	}
	files, err := templates.HostFiles(a.Cluster, ih)
	if err != nil {
		return err
	}
	return putFiles(ctx, h, append(hostFiles(files), a.secrets.files()...))
}
