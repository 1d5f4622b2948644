package upgrade

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
)

// upgradeCordonOwner marks the upgrade's own cordons, so that it lifts no others.
const upgradeCordonOwner = "upgrade"

// drain evicts a Node's pods before its kubelet changes minor version, or CPU or memory
// manager policy. The kubelet supports neither with running pods. Disruption budgets are
// respected.
func (u *clusterUpgrade) drain(ih inventory.Host) phase.Phase {
	p := u.drainer.Drain(ih.Name)
	p.Done = func(context.Context) (bool, error) { return !u.needsDrain(ih), nil }
	p.Needs = []phase.Check{u.imagesPresent(ih)}
	return p
}

func (u *clusterUpgrade) uncordon(ih inventory.Host) phase.Phase {
	p := u.drainer.Uncordon(ih)
	p.Gate = append(p.Gate, u.kubeletAtVersion(ih, u.Cluster.Spec.Kubernetes.Version))
	return p
}

func (u *clusterUpgrade) awaitWorkloads(ih inventory.Host) phase.Phase {
	return u.drainer.AwaitWorkloads(ih.Name)
}
