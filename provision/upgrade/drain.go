package upgrade

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/timing"
)

// upgradeCordonOwner marks the upgrade's own cordons, so that it lifts no others.
const upgradeCordonOwner = "upgrade"

// drain evicts a Node's pods before its kubelet changes minor version, or CPU or memory
// manager policy. The kubelet supports neither with running pods. Disruption budgets are
// respected.
func (u *clusterUpgrade) drain(ih inventory.Host) phase.Phase {
	p := node.Drain(u.Session, ih.Name, upgradeCordonOwner, kube.DrainOptions{Timeout: u.DrainTimeout, Force: u.DeleteUnmanaged})
	p.Done = func(context.Context) (bool, error) { return !u.needsDrain(ih), nil }
	p.Needs = []phase.Check{u.imagesPresent(ih)}
	return p
}

// uncordon lets a Node take pods again, when it is ready.
func (u *clusterUpgrade) uncordon(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "uncordon", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			client, err := u.AnyAPI(ctx)
			if err != nil {
				return false, err
			}
			by, _, err := client.Cordoned(ctx, ih.Name)
			return by != upgradeCordonOwner, err
		},
		Needs: []phase.Check{gate.NodeReady(u.Session, ih)},
		Do: func(ctx context.Context) error {
			client, err := u.AnyAPI(ctx)
			if err != nil {
				return err
			}
			_, err = client.Uncordon(ctx, ih.Name, upgradeCordonOwner)
			return err
		},
		Gate:        []phase.Check{gate.NodeReady(u.Session, ih), u.kubeletAtVersion(ih, u.Cluster.Spec.Kubernetes.Version)},
		GateTimeout: timing.RestartTimeout,
		After:       []string{"drain"},
		Explain:     func(context.Context) ([]phase.Change, error) { return u.explainUncordon(ih), nil },
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			return phase.ToChange, u.explainUncordon(ih), nil
		},
	}
}

func (u *clusterUpgrade) explainUncordon(ih inventory.Host) []phase.Change {
	return []phase.Change{{Kind: phase.ChangeObject, Name: "Node " + ih.Name, Text: "takes pods again, when it is ready"}}
}
