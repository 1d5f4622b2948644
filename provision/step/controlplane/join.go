package controlplane

import (
	"context"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/timing"
)

// Join adds a master. Masters join one at a time, with a quorum check before and after.
//
// Starting new masters' kubelets during init is faster, but an interrupted run leaves them with a stale
// configuration. In the lab a join is CPU-bound: merging kubeadm calls, delaying the controllers or
// starting etcd through ctr gains nothing.
func Join(k *node.Kit, ih inventory.Host) phase.Phase {
	return gate.Watched(k.Session, ih, phase.Phase{
		Name: "join", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			found, err := gatherJoinFacts(ctx, k.Session, ih)
			return err == nil && found.action() == joinNothing, err
		},
		Needs: []phase.Check{gate.EndpointReachableFrom(k.Session, ih)},
		Do: func(ctx context.Context) error {
			if err := awaitJoinSteps(ctx, k.Session, ih); err != nil {
				return err
			}
			found, err := gatherJoinFacts(ctx, k.Session, ih)
			if err != nil {
				return err
			}
			switch found.action() {
			case joinRefuse:
				return found.refusal(ih.Name)
			case joinFresh:
				err = addMember(ctx, k, ih)
			case joinRollBack:
				phase.Tell(ctx, ih.Name+": an earlier join was interrupted before its etcd started; rolling it back")
				err = restartJoin(ctx, k, ih, found)
			case joinPromote:
				phase.Tell(ctx, ih.Name+": an earlier join was interrupted before promotion; resuming it")
				err = promoteLearner(ctx, k, ih, found.member.ID, found.verdict.LargestDatabase())
			}
			if err != nil {
				return err
			}
			return finishJoin(ctx, k, ih)
		},
		Undo:        func(ctx context.Context) error { return undoJoin(ctx, k, ih) },
		Gate:        []phase.Check{gate.QuorumWhileJoining(k.Session, "join "+ih.Name, ih), gate.ComponentsRunning(k.Session, ih)},
		GateTimeout: timing.JoinTimeout,
		After:       []string{"init"},
		Explain:     func(ctx context.Context) ([]phase.Change, error) { return explainJoin(ctx, k, ih) },
		Foresee:     func(context.Context, []string) (phase.State, []phase.Change, error) { return predictJoin(k, ih) },
	})
}

func undoJoin(ctx context.Context, k *node.Kit, ih inventory.Host) error {
	if err := awaitJoinSteps(ctx, k.Session, ih); err != nil {
		return err
	}
	found, err := gatherJoinFacts(ctx, k.Session, ih)
	if err != nil || found.voter() || found.action() == joinFresh {
		return err
	}
	if worthKeeping(ctx, k.Session, ih, found) {
		phase.Tell(ctx, ih.Name+": kept the learner with what it has fetched; the same command goes on with it")
		return nil
	}
	return rollBackJoin(ctx, k, ih, found)
}

// joinFacts is the observed state of a joining master.
type joinFacts struct {
	member   *quorum.Member // the member with the host's peer URL; nil if there is none
	data     bool           // there is an etcd data directory
	manifest bool           // there is an etcd manifest
	node     bool           // its Node exists and is marked as control plane
	verdict  quorum.Verdict
}

type joinAction int

const (
	joinFresh    joinAction = iota // no member, data or manifest
	joinNothing                    // already joined
	joinRollBack                   // leftovers, or a learner that never started: remove, clean, join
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
		return joinRollBack
	case !f.voter() && f.data && f.manifest && !f.member.Unnamed:
		return joinPromote
	case !f.voter():
		return joinRollBack
	case !f.data:
		return joinRefuse
	case !f.node:
		return joinFinish
	default:
		return joinNothing
	}
}

func (f joinFacts) voter() bool { return f.member != nil && f.member.Role == quorum.Voter }

func (f joinFacts) refusal(name string) error {
	return fmt.Errorf("%s is voter %s of the cluster, but its data directory %s is gone; starting it would rejoin an empty member under its old ID\n  remove the member by its ID first, then apply again", name, f.member.ID, layout.EtcdMemberDir)
}

func gatherJoinFacts(ctx context.Context, s *session.Session, ih inventory.Host) (joinFacts, error) {
	var f joinFacts
	seen, err := s.On(ih.Name).Stat(ctx, layout.EtcdManifest, layout.EtcdMemberDir)
	if err != nil {
		return f, err
	}
	_, f.manifest = seen[layout.EtcdManifest]
	_, f.data = seen[layout.EtcdMemberDir]
	verdict, err := s.AwaitVerdict(ctx, quorum.Want{What: "look at " + ih.Name, Learners: quorum.AnyLearners}, etcd.PreGateBudget)
	if err != nil {
		return f, err
	}
	f.verdict = verdict
	if m, ok := verdict.Find(0, layout.PeerURL(ih)); ok && m.ID != 0 {
		f.member = &m
	}
	f.node, err = ListedAsMaster(ctx, s, ih)
	return f, err
}

// ListedAsMaster reports whether the host's Node is marked as control plane. It retries on
// any API server, because one whose etcd has lost its leader does not answer.
func ListedAsMaster(ctx context.Context, s *session.Session, ih inventory.Host) (is bool, err error) {
	ask := s.WithAPI(func(ctx context.Context, client *kube.Client) error {
		listed, err := client.CoreV1().Nodes().Get(ctx, ih.Name, metav1.GetOptions{})
		is = err == nil && kube.IsControlPlane(listed)
		if apierrors.IsNotFound(err) {
			return nil
		}
		return err
	})
	ctx, cancel := timing.WithTimeout(ctx, etcd.PreGateBudget, timing.StepTrips)
	defer cancel()
	err = phase.Wait(ctx, phase.Check{Name: "the API to report on node " + ih.Name, Run: ask})
	return is, err
}

// restartJoin rolls back an interrupted join and starts over.
func restartJoin(ctx context.Context, k *node.Kit, ih inventory.Host, found joinFacts) error {
	if err := rollBackJoin(ctx, k, ih, found); err != nil {
		return err
	}
	if err := generateCredentials(ctx, k, ih); err != nil {
		return err
	}
	return addMember(ctx, k, ih)
}

// rollBackJoin rolls back a join. It removes the learner by ID, cleans the host, and
// reinstalls the node files and secrets. etcd's directory is moved aside, never deleted.
func rollBackJoin(ctx context.Context, k *node.Kit, ih inventory.Host, found joinFacts) error {
	if found.member != nil {
		removing, cancel := timing.WithTimeout(ctx, etcd.PreGateBudget, timing.StepTrips)
		defer cancel()
		if err := k.Etcd.Remove(removing, found.member.ID); err != nil {
			return fmt.Errorf("removing learner %s: %w", found.member.ID, err)
		}
	}
	h := k.On(ih.Name)
	if err := node.Clean(ctx, h); err != nil {
		return err
	}
	_, files, err := node.Files(ctx, k, ih)
	if err != nil {
		return err
	}
	_, secrets, err := node.SecretFiles(ctx, k, ih)
	if err != nil {
		return err
	}
	return hostfiles.Put(ctx, h, append(files, secrets...))
}

func explainJoin(ctx context.Context, k *node.Kit, ih inventory.Host) ([]phase.Change, error) {
	found, err := gatherJoinFacts(ctx, k.Session, ih)
	if err != nil {
		return nil, err
	}
	clean := phase.Change{Kind: phase.ChangeClean, Name: ih.Name, Text: "what an earlier join left; keys and etcd's data are moved aside"}
	var explained []phase.Change
	switch found.action() {
	case joinRefuse:
		return nil, found.refusal(ih.Name)
	case joinRollBack:
		if found.member != nil {
			explained = append(explained, phase.Change{
				Kind: phase.ChangeMembership, Name: ih.Name,
				Text: "learner " + found.member.ID.String() + " of an earlier join is removed",
			})
		}
		explained = append(explained, clean)
	case joinFinish:
		return []phase.Change{{Kind: phase.ChangeRun, Name: "kubeadm", Text: "it votes already; its Node is marked as control plane"}}, nil
	case joinFresh:
		op := quorum.Operation{Kind: quorum.OpAddLearner, Host: ih.Name, PeerURL: layout.PeerURL(ih), HostEmpty: true}
		v := found.verdict
		if planned := k.PlannedEtcd(); planned != nil { // an earlier planned join resolves any learner that blocks this one now
			v = *planned
		}
		if d := quorum.Project(v, op); !d.Allowed && d.Definite {
			return nil, &quorum.Error{What: op.String(), Reason: d.Reason, Run: d.Run, Verdict: v, Decision: &d}
		}
		if err := requireSpaceToJoin(ctx, k.Session, ih, found.verdict); err != nil {
			return nil, err
		}
	}
	member := k.PredictNewMember(ih, &found.verdict)
	if found.action() == joinPromote {
		member.New, member.Text = false, "learner "+found.member.ID.String()+" of an earlier join is promoted when it has caught up"
	}
	return append(explained, member, explainComponentsStart(ih)), nil
}

// explainComponentsStart is the plan entry for starting a new master's components.
func explainComponentsStart(ih inventory.Host) phase.Change {
	return phase.Change{Kind: phase.ChangeStart, Name: "kubelet", Text: "with etcd, the API server and the other static pods of " + ih.Name}
}

// predictJoin predicts a join before the cluster exists. The result is unknown if the host
// already has etcd files.
func predictJoin(k *node.Kit, ih inventory.Host) (phase.State, []phase.Change, error) {
	if k.Facts[ih.Name].Etcd {
		return phase.NotKnown, nil, nil
	}
	return phase.ToChange, []phase.Change{k.PredictNewMember(ih, nil), explainComponentsStart(ih)}, nil
}
