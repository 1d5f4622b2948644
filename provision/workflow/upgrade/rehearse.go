package upgrade

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/rehearse"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// rehearse asks what would stop this step of an upgrade later.
func (u *clusterUpgrade) rehearse() phase.Phase { return rehearse.Phase(u.Session, u.work) }

// workAhead describes this step for its rehearsal.
func (u *clusterUpgrade) workAhead(ctx context.Context) (w rehearse.Work, err error) {
	if u.Step == Back { // a repair, which nothing may block
		return w, nil
	}
	w = rehearse.Work{Restarts: true, MayLeaveOut: u.rollout == nil, Drainer: u.drainer, Checks: []phase.Check{
		u.noneStranded(), u.runtimesFit(), u.storedVersionsStay(), controlplane.NoStrayManifests(u.Session),
	}}
	if u.rollout != nil { // the others are about a new version
		w.Checks = []phase.Check{controlplane.NoStrayManifests(u.Session)}
	}
	if u.Step == Reversible { // its rollout judges the masters, and resumes with one that is down
		w.Ready = inventory.HostNames(u.Remaining(u.Cluster.Workers()))
		return w, nil
	}
	for _, ih := range u.Remaining(u.Cluster.Nodes()) {
		if !u.repairs(ih) {
			w.Ready = append(w.Ready, ih.Name)
		}
		if u.needsDrain(ih) || len(u.onward) > 0 && !u.StopsOnlyNode() {
			w.Drains = append(w.Drains, ih.Name)
		}
	}
	for _, addon := range []struct{ name, set string }{{kube.CoreDNS, clusterdns.DaemonSet}, {kube.KubeProxy, kube.KubeProxy}} {
		current, err := u.last().addon(addon.name).Done(ctx)
		if err != nil {
			return w, err
		}
		if !current {
			w.Daemons = append(w.Daemons, types.NamespacedName{Namespace: metav1.NamespaceSystem, Name: addon.set})
		}
	}
	uploaded, err := u.uploadConfig().Done(ctx)
	w.ConfigMaps = !uploaded
	return w, err
}

// repairs reports whether a node may be down for a reason that this run removes.
func (u *clusterUpgrade) repairs(ih inventory.Host) bool {
	n := u.nodes[ih.Name]
	return n.partlyUpgraded(u.Cluster.Spec.Kubernetes.Version) || slices.Contains(u.misconfigured, ih.Name)
}

// workersToRepair returns the workers that may stay down until their own turn.
func (u *clusterUpgrade) workersToRepair() []string {
	return inventory.HostNames(slices.DeleteFunc(u.Remaining(u.Cluster.Workers()), func(ih inventory.Host) bool { return !u.repairs(ih) }))
}

// isMisconfigured reports whether a kubelet of the wanted version is down, and the inventory has
// other settings for it. They may be the correction of those that broke it.
func (u *clusterUpgrade) isMisconfigured(ctx context.Context, h host.Reader, n *corev1.Node, ownChange bool) (bool, error) {
	if n.Status.NodeInfo.KubeletVersion != u.Cluster.Spec.Kubernetes.Version {
		return false, nil
	}
	config, err := system.ReadOptional(ctx, h, kubehost.KubeletConfig)
	if config == nil {
		return false, err
	}
	if fields, err := kubeadm.PendingChanges(u.Cluster, kubeadm.KubeletGroup, config); err != nil || len(fields) == 0 && !ownChange {
		return false, err
	}
	active, err := system.UnitActive(ctx, h, "kubelet")
	return !active || kube.NodeState(n) != "Ready", err
}
