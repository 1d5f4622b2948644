package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/decay"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/timing"
)

var resetRuntimeScript = shell.Script(scripts, "members/reset_runtime.sh", shell.Values{"DROP_RULES": netplugin.DropRulesFunctions})

const (
	resetPhase = "reset-runtime"
	// answersWithin keeps a dead API or runtime from delaying the repair that would bring it back.
	answersWithin = 10 * time.Second
)

// rebuild is the turn of one node in Rebuild.
type rebuild struct {
	*node.Kit
	RebuildOptions
	ih       inventory.Host
	drains   bool // its kubelet can end pods
	runsEtcd bool
}

func (r *rebuild) probe(ctx context.Context) error {
	h := r.On(r.ih.Name)
	if err := requireSpace(ctx, h); err != nil {
		return err
	}
	daemons, err := system.ReadUnits(ctx, h, "kubelet", "containerd")
	if err != nil {
		return err
	}
	if r.ih.Role == inventory.RoleControlPlane {
		pods, err := staticpod.Read(ctx, h, r.ih)
		if err != nil {
			return err
		}
		r.runsEtcd = !slices.Contains(pods.Down(), "etcd")
	}
	asking, cancel := timing.WithTimeout(ctx, answersWithin, timing.SurveyTrips)
	defer cancel()
	n, err := session.FetchNode(asking, r.Session, r.ih.Name)
	switch {
	case err == nil:
		ready := kube.NodeState(n) == "Ready" || kube.LacksNetwork(n)
		r.drains = ready && daemons[0].Active && daemons[1].Active && runtimeAnswers(ctx, h)
	case !apierrors.IsNotFound(err) && (r.ih.Role == inventory.RoleWorker || r.runsEtcd):
		return err
	}
	return nil
}

func (r *rebuild) phases() []phase.Phase {
	drainer := &cordon.Drainer{Session: r.Session, Owner: "replace", Workloads: r.Workloads, Options: kube.DrainOptions{
		Timeout: r.DrainTimeout, Force: true,
		Only: func(p corev1.Pod) bool { return r.DeleteUnmanaged || metav1.GetControllerOf(&p) != nil },
	}}
	var all []phase.Phase
	if r.drains {
		all = append(all, r.drain(drainer))
	}
	all = append(all, r.reset(),
		afterReset(node.InstallSoftware(r.Kit, r.ih), phase.NotKnown, phase.ChangeBinary, "programs", "those that are missing or differ come from the bundle"),
		afterReset(node.Configure(r.Kit, r.ih, templates.AuthenticationPath), phase.ToChange, phase.ChangeStart, "containerd", "with the inventory's files"),
		afterReset(node.Images(r.Kit, r.ih), phase.ToChange, phase.ChangeImage, "images", "the bundle's are imported; the node pulls all others again"),
		r.startKubelet(),
	)
	if r.ih.Role == inventory.RoleControlPlane {
		all = append(all, balancer.ReadmitAfter(r.Kit, r.ih, resetPhase))
	}
	return append(all, decay.AwaitDaemons(r.Session, r.ih.Name), decay.Prove(r.Session, r.ProbeImage(), r.ih.Name),
		drainer.Uncordon(r.ih), drainer.AwaitWorkloads(r.ih.Name))
}

func afterReset(p phase.Phase, state phase.State, kind, name, text string) phase.Phase {
	p.After, p.Foresee = []string{resetPhase}, phase.Foresees(state, phase.Change{Kind: kind, Name: name, Text: text})
	return p
}

// drain goes on without the pods that the sick node cannot end. It stops at a disruption budget.
func (r *rebuild) drain(d *cordon.Drainer) phase.Phase {
	p := d.Drain(r.ih.Name)
	evict := p.Do
	if r.runsEtcd {
		p.Needs = append(r.turn().MayBegin(r.Session), gate.OtherMastersHealthy(r.Session, r.ih))
	}
	p.Do = func(ctx context.Context) error {
		err := evict(ctx)
		left, is := errors.AsType[*kube.DrainError](err)
		if !is || left.Err != nil {
			return err
		}
		if !left.OnlyTerminating && !r.Workloads.Ignore {
			return fmt.Errorf("%w\n  to restart those pods in place instead, add --ignore-workloads", err)
		}
		phase.Tell(ctx, fmt.Sprintf("going on, although %d pods have not left %s", len(left.Pods), r.ih.Name))
		return nil
	}
	return p
}

func (r *rebuild) turn() controlplane.Turn {
	return controlplane.Turn{
		Name: resetPhase, Verb: "replace", Host: r.ih,
		Change: func(ctx context.Context, _ bool) error { return r.resetHost(ctx) }, // the script ends an API server gracefully
		Explain: phase.Explains(
			phase.Change{Kind: phase.ChangeRestart, Name: "all containers", Text: "pods that are still on the Node restart in place, with their volumes"},
			phase.Change{Kind: phase.ChangeClean, Name: "containerd", Text: "its state is moved aside, with all images; the pod network is removed"},
		),
		Exceptions: controlplane.Exceptions{StaysDown: true, Rescue: true},
	}
}

// reset needs no quorum for a master whose etcd does not run, because it then stops no member.
func (r *rebuild) reset() phase.Phase {
	t := r.turn()
	if r.runsEtcd {
		return t.Phases(r.Kit)[0]
	}
	return phase.Phase{Name: t.Name, Host: r.ih.Name, Do: r.resetHost, Explain: t.Explain}
}

func (r *rebuild) resetHost(ctx context.Context) error {
	h := r.On(r.ih.Name)
	if err := kubehost.RunStep(ctx, h, resetPhase, phase.Teller(ctx), "sh", "-c", resetRuntimeScript, "ha-install-reset-runtime"); err != nil {
		return err
	}
	if err := r.removePodNetwork(ctx); err != nil {
		return err
	}
	return r.moveProgramsAside(ctx)
}

// removePodNetwork leaves the user's own alone. The files of others go too, as containerd may be using one in
// place of ours. An agent such as Multus writes its file again.
func (r *rebuild) removePodNetwork(ctx context.Context) error {
	h, cni := r.On(r.ih.Name), r.Cluster.Spec.Network.CNI
	if !cni.Managed() || r.Facts[r.ih.Name].Adopted {
		return nil
	}
	remove := netplugin.Flannel{}.RemoveCommand()
	if cni.Plugin == inventory.CNICilium {
		remove = netplugin.Cilium{}.RemoveCommand()
	}
	if err := system.RunAll(ctx, h, remove); err != nil {
		return err
	}
	return hostfiles.MoveEntriesAside(ctx, h, templates.CNIConfigDir)
}

// moveProgramsAside takes those that differ from the bundle's, which the phase "software" would keep.
func (r *rebuild) moveProgramsAside(ctx context.Context) error {
	if r.Bundle == nil || r.Facts[r.ih.Name].Adopted {
		return nil
	}
	items, err := r.ItemsOf(ctx, r.ih)
	if err != nil {
		return err
	}
	items = slices.DeleteFunc(slices.Clone(items), func(item bundle.Item) bool {
		return item.Kind != bundle.KindBinary && item.Kind != bundle.KindCNIPlugin
	})
	var paths []string
	for _, item := range items {
		paths = append(paths, item.Dest)
	}
	h := r.On(r.ih.Name)
	seen, err := h.Stat(ctx, paths...)
	if err != nil {
		return err
	}
	for _, item := range items {
		if at, there := seen[item.Dest]; there && at.Sum != item.SHA256 {
			if err := hostfiles.MoveAside(ctx, h, item.Dest); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *rebuild) startKubelet() phase.Phase {
	p := afterReset(node.Reconfigure(r.Kit, r.ih, templates.AuthenticationPath), phase.ToChange, phase.ChangeStart, "kubelet", "it starts the Node's pods again")
	p.Name, p.GateTimeout = "start-kubelet", timing.RestartTimeout
	p.Gate = []phase.Check{gate.KubeletHealthy(r.Session, r.ih)}
	if r.ih.Role == inventory.RoleControlPlane {
		p.Gate = append(p.Gate, gate.EtcdServes(r.Session, r.ih), gate.ComponentsRunning(r.Session, r.ih))
	}
	p.Gate = append(p.Gate, gate.NodeReady(r.Session, r.ih))
	return gate.Watched(r.Session, r.ih, p)
}
