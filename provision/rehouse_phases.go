package provision

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// The extra stages that apply runs when it restores a backup. A nil receiver means a plain
// apply and adds none.

// installStages lists the steps of an install, with those of the restore in between.
func (r *rehousing) installStages() []phase.Stage {
	return r.apply.stages(Hooks{
		AfterMarking: r.begun(),
		BeforeInit:   r.seeded(),
		WrapInit:     r.initialise,
		BeforeJoin:   r.settled(),
		Last:         r.ended(),
	})
}

// begun writes the restore note on every master, after the ownership marker. The note
// blocks other installs until the restore finishes or reset removes it.
func (r *rehousing) begun() []phase.Stage {
	return append([]phase.Stage{phase.AtOnce(r.Cluster.ControlPlanes(), r.noteBegun)}, r.settling(r.note.Made)...)
}

// seeded restores the snapshot into the first member's data directory before etcd starts.
func (r *rehousing) seeded() []phase.Stage {
	unpack, exchange := r.unpack(r.seed()), r.exchange(r.seed())
	unpack.Needs = append(unpack.Needs, r.toolFits())
	unpack.Explain = explained(phase.Change{Kind: changeRun, Name: "etcdutl", Text: "makes the data of a first member of the snapshot: " + r.note.Cluster})
	exchange.Explain = explained(phase.Change{Kind: changeFile, Name: etcdMember, New: true, Text: "the data of the backup"})
	return append([]phase.Stage{phase.One(r.push(r.seed())), phase.One(unpack), phase.One(exchange)}, r.roomy()...)
}

func explained(c phase.Change) func(context.Context) ([]phase.Change, error) {
	return func(context.Context) ([]phase.Change, error) { return []phase.Change{c}, nil }
}

// toolFits checks that the installed etcdutl can restore the backup.
func (r *rehousing) toolFits() phase.Check {
	return r.look(r.seed(), "etcdutl on "+r.seed().Name, func(f restoreFacts) error {
		return phase.Final(phase.Join(fits(r.seed().Name, r.source, masterSeen{restoreFacts: f})...))
	})
}

// initialise changes how apply's init phase detects completion. The backup already
// contains the objects that kubeadm init creates last, so the restore note records instead
// that init has finished for the new hosts and endpoint. An interrupted init runs again.
func (r *rehousing) initialise(p phase.Phase) phase.Phase {
	do := p.Do
	p.Done = func(context.Context) (bool, error) { return r.note.Made, nil }
	p.Needs = append(p.Needs, r.isNew(r.seed()))
	p.Do = func(ctx context.Context) error {
		if err := do(ctx); err != nil {
			return err
		}
		h, err := r.host(r.seed().Name)
		if err != nil {
			return err
		}
		made := r.note
		made.Made = true
		if err := writeRestoreNote(ctx, h, made); err != nil {
			return err
		}
		r.note = made
		return nil
	}
	return p
}

// settled ensures a new cluster ID and deletes the old Nodes before any host joins.
func (r *rehousing) settled() []phase.Stage {
	return r.settling(!r.note.Made)
}

// settling returns the stages that detach the cluster from the old hosts, if now is set.
// They run first when an earlier run finished init. That run may have deleted the seed's
// Node, and every step on a running master waits for its Node.
func (r *rehousing) settling(now bool) []phase.Stage {
	if !now {
		return nil
	}
	return []phase.Stage{phase.One(r.ownCluster()), phase.One(r.lostNodes())}
}

// ownCluster verifies that etcd serves the backup's data under a new cluster ID, so old
// members cannot join.
func (r *rehousing) ownCluster() phase.Phase {
	return phase.Phase{Name: "own-cluster", GateTimeout: restartGate, Gate: []phase.Check{r.isNew(r.seed()), {
		Name: "a new cluster ID", Run: func(ctx context.Context) error {
			id := r.members.Look(ctx, etcd.Options{ReadOnly: true}).ClusterID
			switch id {
			case 0:
				return fmt.Errorf("no member reports a cluster ID")
			case r.source.m.ClusterID:
				return phase.Final(fmt.Errorf("it is %s, as in the backup: old members could join", id))
			}
			r.note.After = id
			return nil
		},
	}}}
}

// lostNodes deletes all Nodes of the backup, matched by UID. A new host that reuses a name
// then registers with its own addresses, networks and pods. If the seed reuses a name, its
// kubelet is stopped meanwhile, or it would recreate its mirror pods.
func (r *rehousing) lostNodes() phase.Phase {
	left := func(ctx context.Context) (*kube.Client, []string, bool, error) {
		client, err := r.anyAPI(ctx)
		if err != nil {
			return nil, nil, false, err
		}
		names, err := client.NodesOf(ctx, r.then.nodes)
		if err != nil {
			return nil, nil, false, err
		}
		registered, err := r.listedAsMaster(ctx, r.seed())
		return client, names, registered, err
	}
	return phase.Phase{
		Name: "lost-nodes",
		Done: func(ctx context.Context) (bool, error) {
			_, names, registered, err := left(ctx)
			return len(names) == 0 && registered, err
		},
		Do: func(ctx context.Context) error {
			client, names, registered, err := left(ctx)
			if err != nil {
				return err
			}
			if slices.Contains(names, r.seed().Name) {
				if err := r.runOnSeed(ctx, []string{"systemctl", "stop", "kubelet.service"}); err != nil {
					return err
				}
				registered = false
			}
			if err := client.ForgetNodes(ctx, names, "restore", func(name string) { phase.Say(ctx, "node "+name+" is deleted") }); err != nil {
				return err
			}
			if registered {
				return nil
			}
			return r.registerAnew(ctx, client)
		},
		Gate:        []phase.Check{r.nodeRegistered(r.seed()), r.columnRuns(r.seed())},
		GateTimeout: restartGate,
		After:       []string{"init"},
		Explain:     func(context.Context) ([]phase.Change, error) { return r.explainLostNodes(), nil },
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			return phase.ToChange, r.explainLostNodes(), nil
		},
	}
}

func (r *rehousing) explainLostNodes() []phase.Change {
	var changes []phase.Change
	for _, name := range slices.Sorted(maps.Keys(r.then.nodes)) {
		changes = append(changes, phase.Change{Kind: changeClean, Name: "node " + name, Text: "of the backup: taken out of the API with its pods, its lease, its CSINode and what is attached to it"})
	}
	return changes
}

// registerAnew makes the seed's kubelet register its Node if it is missing. An existing
// Node is already the new one, and flannel's state matches it.
func (r *rehousing) registerAnew(ctx context.Context, client *kube.Client) error {
	_, err := client.CoreV1().Nodes().Get(ctx, r.seed().Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		err = r.runOnSeed(ctx, []string{"systemctl", "stop", "kubelet.service"}, kube.EndPodNetwork(), []string{"systemctl", "start", "kubelet.service"})
	}
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, restartGate)
	defer cancel()
	if err := phase.Wait(waiting, r.nodeRegistered(r.seed())); err != nil {
		return err
	}
	return r.columnStep(ctx, r.seed(), stepFinish, finishScript, kubeadm.Init{})
}

func (r *rehousing) runOnSeed(ctx context.Context, commands ...[]string) error {
	h, err := r.host(r.seed().Name)
	if err != nil {
		return err
	}
	return runAll(ctx, h, commands...)
}

// ended verifies that controllers work, and marks the restore done on every master.
func (r *rehousing) ended() []phase.Stage {
	return []phase.Stage{phase.One(onceMade(r.tryControllers())), phase.AtOnce(r.Cluster.ControlPlanes(), r.finish), phase.One(r.report())}
}

// onceMade makes a plan predict p instead of probing it while there is no cluster yet.
func onceMade(p phase.Phase) phase.Phase {
	p.After = []string{"init", "join"}
	p.Foresee = func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
		changes, err := p.Explain(ctx)
		return phase.ToChange, changes, err
	}
	return p
}

// report prints what was restored and what was lost.
func (r *rehousing) report() phase.Phase {
	return phase.Phase{Name: "report", Gate: []phase.Check{{Name: "the report", Run: func(ctx context.Context) error {
		n := r.note
		var b strings.Builder
		fmt.Fprintf(&b, "restored  %s onto %s\nlost      %s\netcd      cluster %s, in the backup %s; revisions continue above %d",
			r.source.dir, strings.Join(namesOf(r.Cluster.ControlPlanes()), ", "), n.Loss, n.After, orUnknown(r.source.m.ClusterID), n.Revision)
		fmt.Fprintf(&b, "\nnodes     deleted the backup's Nodes: %s", strings.Join(slices.Sorted(maps.Keys(r.then.nodes)), ", "))
		b.WriteString("\nnext      keep the old hosts off; ha-install kubeconfig INVENTORY for the new endpoint; ha-install backup create INVENTORY")
		phase.TellData(ctx, b.String(), phase.Data{"restore": n, "nodesRemoved": append([]string{}, slices.Sorted(maps.Keys(r.then.nodes))...)})
		return nil
	}}}}
}
