package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

// installStages lists the steps of an install, with those of the restore in between.
func (r *newHostsRestore) installStages() []phase.Stage {
	hooks := apply.Hooks{
		AfterMarking: phase.List{}.
			// The note blocks other installs until the restore finishes or reset removes it.
			Append(phase.InParallel(r.Cluster.ControlPlanes(), r.RecordStart)).
			// An earlier run may have deleted the seed's Node, and every step on a running master waits for its Node.
			AppendWhen(r.Note.InitDone, r.detachStages()...),
		BeforeInit: phase.List{}.
			Step(r.Push(r.seed())).
			Step(r.unpackOnSeed()).
			Step(r.swapDataOnSeed()).
			Append(r.freeSpaceStages()...),
		Init:       new(r.initOnRestoredData()),
		BeforeJoin: phase.List{}.AppendWhen(!r.Note.InitDone, r.detachStages()...),
	}
	stages := apply.Stages(r.Kit, r.lacks, hooks).
		Step(afterClusterExists(spare.Watching(r.Session, r.tryControllers()))).
		Append(r.endBypassStages()...).
		Append(rejoin.Records(r.Session, r.records)...).
		Append(phase.InParallel(r.Cluster.ControlPlanes(), r.Finish)).
		Step(r.report())
	return phase.Wrap(spare.WatchingVerify(r.Session, stages), afterBypass)
}

// unpackOnSeed makes the first member's data from the snapshot, before etcd starts.
func (r *newHostsRestore) unpackOnSeed() phase.Phase {
	p := r.Unpack(r.seed())
	p.Needs = append(p.Needs, r.etcdutlCompatible())
	p.Explain = phase.Explains(phase.Change{
		Kind: phase.ChangeRun, Name: "etcdutl",
		Text: "makes the data of a first member of the snapshot: " + r.Note.Cluster,
	})
	return p
}

func (r *newHostsRestore) swapDataOnSeed() phase.Phase {
	p := r.SwapData(r.seed())
	p.Explain = phase.Explains(phase.Change{Kind: phase.ChangeFile, Name: layout.EtcdMemberDir, New: true, Text: "the data of the backup"})
	return p
}

// etcdutlCompatible checks that the installed etcdutl can restore the backup.
func (r *newHostsRestore) etcdutlCompatible() phase.Check {
	return r.FactsCheck(r.seed(), "etcdutl on "+r.seed().Name, func(f state.RestoreFacts) error {
		return phase.Final(phase.Join(checkBackupVersions(r.seed().Name, r.Source, state.Master{RestoreFacts: f})...))
	})
}

// initOnRestoredData is apply's init, with another way to detect completion. The backup already
// contains the objects that kubeadm init creates last, so the restore note records instead
// that init has finished for the new hosts and endpoint. An interrupted init runs again.
func (r *newHostsRestore) initOnRestoredData() phase.Phase {
	p := controlplane.Init(r.Kit)
	do := p.Do
	p.Done = func(context.Context) (bool, error) { return r.Note.InitDone, nil }
	p.Needs = append(p.Needs, r.NewDataInPlace(r.seed()))
	p.Do = func(ctx context.Context) error {
		if err := r.bypassingWebhooks(ctx, do); err != nil {
			return err
		}
		made := r.Note
		made.InitDone = true
		if err := state.RestoreRecord.Write(ctx, r.On(r.seed().Name), made); err != nil {
			return err
		}
		r.Note = made
		return nil
	}
	return p
}

// detachStages ensures a new cluster ID and deletes the old Nodes before any host joins.
func (r *newHostsRestore) detachStages() phase.List {
	return phase.List{}.
		Step(r.verifyNewClusterID()).
		Append(r.bypassStages()...).
		Step(r.deleteOldNodes())
}

// verifyNewClusterID verifies that etcd serves the backup's data under a new cluster ID, so old
// members cannot join.
func (r *newHostsRestore) verifyNewClusterID() phase.Phase {
	return phase.Phase{Name: "own-cluster", GateTimeout: timing.RestartTimeout, Gate: []phase.Check{r.NewDataInPlace(r.seed()), {
		Name: "a new cluster ID", Run: func(ctx context.Context) error {
			id := r.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}).ClusterID
			switch id {
			case 0:
				return fmt.Errorf("no member reports a cluster ID")
			case r.Source.Manifest.ClusterID:
				return phase.Final(fmt.Errorf("it is %s, as in the backup: old members could join", id))
			}
			r.Note.After = id
			return nil
		},
	}}}
}

// deleteOldNodes deletes all Nodes of the backup, matched by UID. A new host that reuses a name
// then registers with its own addresses, networks and pods. If the seed reuses a name, its
// kubelet is stopped meanwhile, or it would recreate its mirror pods.
func (r *newHostsRestore) deleteOldNodes() phase.Phase {
	left := func(ctx context.Context, client *kube.Client) ([]string, bool, error) {
		names, err := client.NodesWithUIDs(ctx, r.oldCluster.Nodes)
		if err != nil {
			return nil, false, err
		}
		registered, err := controlplane.ListedAsMaster(ctx, r.Session, r.seed())
		return names, registered, err
	}
	return phase.Phase{
		Name: "lost-nodes",
		Done: session.FromAPI(r.Session, func(ctx context.Context, client *kube.Client) (bool, error) {
			names, registered, err := left(ctx, client)
			return len(names) == 0 && registered, err
		}),
		Do: r.WithAPI(func(ctx context.Context, client *kube.Client) error {
			names, registered, err := left(ctx, client)
			if err != nil {
				return err
			}
			if slices.Contains(names, r.seed().Name) {
				if err := r.runOnSeed(ctx, []string{"systemctl", "stop", "kubelet.service"}); err != nil {
					return err
				}
				registered = false
			}
			if err := client.PurgeNodes(ctx, names, "restore", func(name string) { phase.Say(ctx, "node "+name+" is deleted") }); err != nil {
				return err
			}
			if registered {
				return nil
			}
			return r.reregisterSeed(ctx, client)
		}),
		Gate:        []phase.Check{gate.NodeRegistered(r.Session, r.seed()), gate.ComponentsRunning(r.Session, r.seed())},
		GateTimeout: timing.RestartTimeout,
		After:       []string{"init"},
		Explain:     func(context.Context) ([]phase.Change, error) { return r.explainLostNodes(), nil },
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			return phase.ToChange, r.explainLostNodes(), nil
		},
	}
}

func (r *newHostsRestore) explainLostNodes() []phase.Change {
	var changes []phase.Change
	for _, name := range slices.Sorted(maps.Keys(r.oldCluster.Nodes)) {
		changes = append(changes, phase.Change{
			Kind: phase.ChangeClean, Name: "node " + name,
			Text: "of the backup: taken out of the API with its pods, its lease, its CSINode and what is attached to it",
		})
	}
	return changes
}

// reregisterSeed makes the seed's kubelet register its Node if it is missing. An existing
// Node is already the new one, and flannel's state matches it.
func (r *newHostsRestore) reregisterSeed(ctx context.Context, client *kube.Client) error {
	h := r.On(r.seed().Name)
	taints := node.FirstTaints(r.Cluster, r.seed())
	_, err := client.CoreV1().Nodes().Get(ctx, r.seed().Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		if err := taints.Add(ctx, h); err != nil {
			return err
		}
		stop, start := []string{"systemctl", "stop", "kubelet.service"}, []string{"systemctl", "start", "kubelet.service"}
		err = r.runOnSeed(ctx, stop, kubehost.RemovePodNetworkCommand(), start)
	}
	if err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, timing.RestartTimeout)
	defer cancel()
	if err := phase.Wait(waiting, gate.NodeRegistered(r.Session, r.seed())); err != nil {
		return err
	}
	if err := taints.Remove(ctx, h); err != nil {
		return err
	}
	return controlplane.RunKubeadmStep(ctx, r.Kit, r.seed(), controlplane.StepFinish, controlplane.FinishJoinScript, kubeadm.Init{})
}

func (r *newHostsRestore) runOnSeed(ctx context.Context, commands ...[]string) error {
	return system.RunAll(ctx, r.On(r.seed().Name), commands...)
}

// afterClusterExists makes a plan predict p instead of probing it while there is no cluster yet.
func afterClusterExists(p phase.Phase) phase.Phase {
	p.After = []string{"init", "join"}
	p.Foresee = func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
		changes, err := p.Explain(ctx)
		return phase.ToChange, changes, err
	}
	return p
}

// report prints what was restored and what was lost.
func (r *newHostsRestore) report() phase.Phase {
	return phase.Phase{Name: "report", Gate: []phase.Check{{Name: "the report", Run: func(ctx context.Context) error {
		n := r.Note
		var b strings.Builder
		fmt.Fprintf(&b, "restored  %s onto %s\nlost      %s\netcd      cluster %s, in the backup %s; revisions continue above %d",
			r.Source.Dir, strings.Join(inventory.HostNames(r.Cluster.ControlPlanes()), ", "), n.Loss,
			n.After, clusterIDOrUnknown(r.Source.Manifest.ClusterID), n.Revision)
		fmt.Fprintf(&b, "\nnodes     deleted the backup's Nodes: %s", strings.Join(slices.Sorted(maps.Keys(r.oldCluster.Nodes)), ", "))
		if n.Manifest.Snapshot.Trial {
			b.WriteString("\nnext      this is a trial: kubectl label namespace NAME ha-install.io/trial=run starts a workload, " +
				"and ha-install reset INVENTORY ends it")
		} else {
			b.WriteString("\nnext      keep the old hosts off; ha-install kubeconfig INVENTORY for the new endpoint; ha-install backup create INVENTORY")
		}
		phase.TellData(ctx, b.String(), phase.Data{
			"restore":      n,
			"nodesRemoved": append([]string{}, slices.Sorted(maps.Keys(r.oldCluster.Nodes))...),
		})
		return nil
	}}}}
}
