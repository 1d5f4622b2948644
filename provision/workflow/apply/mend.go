package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/hold"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/timing"
)

// repairs cannot wait for their usual steps: those of a master, because the usual steps begin with proofs that
// all masters work, and all while the gatekeeper limits the run. They need neither quorum nor the API.
type repairs struct {
	steps []phase.Stage // for one host each
	joins bool          // a limited run needs the steps of joinOnly, which also set the balancers up
}

// before returns the repairs, and then the usual steps. What those refuse no longer finds the cluster unchanged.
func (r repairs) before(usual phase.List) phase.List {
	if len(r.steps) == 0 {
		return usual
	}
	return phase.List{phase.Together(r.steps...)}.Append(phase.Wrap(usual, followingRepairs)...)
}

func followingRepairs(p phase.Phase) phase.Phase {
	p.Gate = slices.Clone(p.Gate)
	for i, check := range p.Gate {
		p.Gate[i].Run = func(ctx context.Context) error { return afterRepairs(check.Run(ctx)) }
	}
	return p
}

func afterRepairs(err error) error {
	if !errors.As(err, new(*failure.ConflictError)) {
		return err
	}
	return phase.Final(fmt.Errorf("repaired the hosts, but %w", gatekeeper.NoRefusal(err)))
}

// otherNetwork reports whether the run is limited by an inventory that is ahead of the cluster's network.
func otherNetwork(k *node.Kit) bool {
	limit := k.Admission().Limit
	return limit != nil && !limit.State.Unfinished()
}

func findRepairs(ctx context.Context, k *node.Kit, nodes map[string]*corev1.Node) (r repairs) {
	if otherNetwork(k) {
		for _, ih := range findSick(ctx, k, k.Cluster.Nodes()) { // systemd starts a daemon again by itself
			r.steps = append(r.steps, phase.One(renamed(node.InstallSoftware(k, ih))))
		}
		return r
	}
	suspects := slices.DeleteFunc(k.Cluster.ControlPlanes(), func(ih inventory.Host) bool {
		return nodes[ih.Name] != nil && kube.NodeState(nodes[ih.Name]) == "Ready"
	})
	if k.Admission().Limit != nil {
		suspects, r.joins = k.Cluster.Nodes(), len(bareMasters(k)) > 0 || len(deadBalancers(ctx, k)) > 0 || hasStaleBalancer(ctx, k)
	}
	sick := withoutFormerMembers(ctx, k, findSick(ctx, k, suspects))
	for _, ih := range k.Remaining(k.Cluster.Nodes()) {
		var steps []phase.Phase
		if slices.Contains(inventory.HostNames(sick), ih.Name) {
			steps = mend(k, ih).Phases
		}
		if k.Admission().Limit != nil && slices.Contains(k.Admission().StrayHolds, ih.Name) {
			steps = slices.Concat([]phase.Phase{renamed(hold.Lift(k.Session, ih))}, steps, []phase.Phase{renamed(hold.Release(k.Session, ih, hold.Kubelet))})
		}
		if len(steps) > 0 {
			r.steps = append(r.steps, phase.Chain(steps...))
		}
	}
	// The interrupted operation would stop at such a host. After a part of a rotation's finish, so may apply's own proofs.
	if (k.Admission().Limit != nil || k.Admission().Has(gatekeeper.CAFinish)) && !k.Cluster.IsAdopted() {
		for _, ih := range withoutPrograms(ctx, k, sick) {
			r.steps = append(r.steps, phase.One(renamed(node.InstallSoftware(k, ih))))
		}
	}
	if k.Admission().Has(gatekeeper.Upgrade) { // the inventory's images may not be those of a master's manifests
		return r
	}
	stopped := withStoppedPods(ctx, k)
	for _, ih := range withoutImages(ctx, k, stopped) {
		if !slices.Contains(inventory.HostNames(sick), ih.Name) {
			r.steps = append(r.steps, phase.One(renamed(node.Images(k, ih))))
		}
	}
	if len(stopped) > 0 && len(k.Admission().Findings) == 0 { // upgrade may have to repair those, and needs every balancer
		for _, ih := range deadBalancers(ctx, k) {
			if !slices.Contains(inventory.HostNames(sick), ih.Name) {
				r.steps = append(r.steps, phase.Chain(renamed(node.InstallSoftware(k, ih)), renamed(balancer.Configure(k, ih))))
			}
		}
	}
	return r
}

// findSick returns those of the nodes in service whose kubelet or containerd is down, and lacks a program or a file.
// A daemon that is only stopped does not count: an interrupted operation may have stopped it on purpose.
func findSick(ctx context.Context, k *node.Kit, nodes []inventory.Host) []inventory.Host {
	return whose(ctx, k, nodes, func(ctx context.Context, ih inventory.Host, h host.Host) (bool, error) {
		units, err := system.ReadUnits(ctx, h, "kubelet", "containerd")
		if err != nil || !k.Facts[ih.Name].Node || units[0].Active && units[1].Active {
			return false, err
		}
		if installed, err := node.InstallSoftware(k, ih).Done(ctx); err != nil || !installed {
			return err == nil, err
		}
		if otherNetwork(k) { // the inventory's files are not those that the node needs now
			return false, nil
		}
		return lacksFile(ctx, k, ih)
	})
}

// withoutPrograms returns the other hosts that lack a program. Their daemons still run, or are those of a balancer.
func withoutPrograms(ctx context.Context, k *node.Kit, except []inventory.Host) []inventory.Host {
	balances := func(ih inventory.Host) bool { return k.Facts[ih.Name].Balances && k.Cluster.Balances(ih) }
	hosts := slices.DeleteFunc(k.Remaining(k.Cluster.Spec.Hosts), func(ih inventory.Host) bool {
		return slices.Contains(inventory.HostNames(except), ih.Name) || !k.Facts[ih.Name].Node && !balances(ih)
	})
	return withoutFormerMembers(ctx, k, spare.WithoutPrograms(ctx, k.Session, hosts, balances))
}

// withoutFormerMembers drops the masters that etcd no longer lists. They must be cleaned, not started.
func withoutFormerMembers(ctx context.Context, k *node.Kit, nodes []inventory.Host) []inventory.Host {
	isMaster := func(ih inventory.Host) bool { return ih.Role == inventory.RoleControlPlane }
	if !slices.ContainsFunc(nodes, isMaster) {
		return nodes
	}
	v := k.Etcd.Probe(ctx, etcd.Options{ReadOnly: true, NoSpace: true})
	return slices.DeleteFunc(nodes, func(ih inventory.Host) bool {
		m, _ := v.Find(0, layout.PeerURL(ih))
		return isMaster(ih) && v.State.HasQuorum() && m.Role == quorum.NoRole
	})
}

func lacksFile(ctx context.Context, k *node.Kit, ih inventory.Host) (bool, error) {
	h, files, err := node.Files(ctx, k, ih, templates.AuthenticationPath)
	if err != nil {
		return false, err
	}
	var paths []string
	for _, f := range files {
		paths = append(paths, f.Path)
	}
	seen, err := h.Stat(ctx, paths...)
	return err == nil && len(seen) < len(paths), err
}

// deadBalancers returns the hosts that were set up as balancers, and run no HAProxy. An interrupted upgrade
// also needs it on one that is bare.
func deadBalancers(ctx context.Context, k *node.Kit) []inventory.Host {
	balancers := k.Remaining(k.Cluster.Balancers())
	dead, _ := k.Where(ctx, balancers, func(ctx context.Context, ih inventory.Host, h host.Host) (bool, error) {
		active, err := system.UnitActive(ctx, h, "haproxy")
		return err == nil && !active && (k.Facts[ih.Name].Balances || k.Admission().Has(gatekeeper.Upgrade)), err
	})
	return slices.DeleteFunc(balancers, func(ih inventory.Host) bool { return !slices.Contains(dead, ih.Name) })
}

// hasStaleBalancer reports whether a running HAProxy has other masters than the cluster, so that none could be drained
// there, or a keepalived has another VIP.
func hasStaleBalancer(ctx context.Context, k *node.Kit) bool {
	if len(k.Admission().MissedVIP) > 0 {
		return true
	}
	if k.EndpointChange() != nil { // which sets the balancers up itself
		return false
	}
	masters := slices.Sorted(slices.Values(inventory.HostNames(k.Cluster.ControlPlanes())))
	stale, _ := k.Where(ctx, balancer.Hosts(k.Cluster), func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) {
		view, err := balancer.APIServerBackend.ReadState(ctx, h)
		if err != nil { // it may run with a file that is not ours
			return system.UnitActive(ctx, h, "haproxy")
		}
		var listed []string
		for _, server := range view.Servers {
			listed = append(listed, server.Name)
		}
		return !slices.Equal(slices.Sorted(slices.Values(listed)), masters), nil
	})
	return len(stale) > 0
}

// mend gives a sick node what its daemons lack, and starts those. It replaces no program that is there.
func mend(k *node.Kit, ih inventory.Host) phase.Stage {
	files := renamed(node.Reconfigure(k, ih, templates.AuthenticationPath))
	files.Gate, files.GateTimeout = []phase.Check{gate.KubeletHealthy(k.Session, ih)}, timing.RestartTimeout
	return phase.Chain(renamed(node.InstallSoftware(k, ih)), files)
}

// renamed keeps a step apart from its usual place in the same run.
func renamed(p phase.Phase) phase.Phase {
	p.Name = "repair-" + p.Name
	return p
}

// withStoppedPods returns the masters on which a static pod has no process.
func withStoppedPods(ctx context.Context, k *node.Kit) []inventory.Host {
	return whose(ctx, k, k.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, h host.Host) (bool, error) {
		pods, err := staticpod.Read(phase.Reusing(ctx), h, ih)
		return err == nil && len(pods.Down()) > 0, err
	})
}

// withoutImages returns those of the nodes on which an image is missing.
func withoutImages(ctx context.Context, k *node.Kit, nodes []inventory.Host) []inventory.Host {
	return whose(ctx, k, nodes, func(ctx context.Context, ih inventory.Host, h host.Host) (bool, error) {
		if runs, err := system.UnitActive(ctx, h, "containerd"); err != nil || !runs { // ctr would wait for it
			return false, err
		}
		loaded, err := node.Images(k, ih).Done(ctx)
		return err == nil && !loaded, err
	})
}

// whose returns the nodes in service for which is holds. The usual steps report one that cannot be asked.
func whose(ctx context.Context, k *node.Kit, nodes []inventory.Host, is func(context.Context, inventory.Host, host.Host) (bool, error)) []inventory.Host {
	running, _ := k.SplitByInService(k.Remaining(nodes))
	names, _ := k.Where(ctx, running, is)
	return slices.DeleteFunc(running, func(ih inventory.Host) bool { return !slices.Contains(names, ih.Name) })
}
