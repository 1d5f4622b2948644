package apply

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/timing"
)

// reconfigureNodes changes one node at a time, but checks all workers at once.
func reconfigureNodes(k *node.Kit, running []inventory.Host) phase.Stage {
	workers := inventory.HostNames(k.Cluster.Workers())
	return k.InSequence(running, reconfigureNode).AskingAhead(func(p phase.Phase) bool { return slices.Contains(workers, p.Host) })
}

// reconfigureNode configures a node that is in service. Nodes go one at a time, and a master's
// control plane must run before the next node starts. It also starts a kubelet that an
// interrupted run left stopped.
func reconfigureNode(k *node.Kit, ih inventory.Host) phase.Phase {
	p := node.Configure(k, ih, templates.AuthenticationPath)
	configured, configure, explain := p.Done, p.Do, p.Explain
	kubelet := func(ctx context.Context) (host.Host, bool, error) {
		h := k.On(ih.Name)
		up, err := system.UnitActive(ctx, h, "kubelet")
		return h, up, err
	}
	p.Done = func(ctx context.Context) (bool, error) {
		if done, err := configured(ctx); err != nil || !done {
			return false, err
		}
		_, up, err := kubelet(ctx)
		return up, err
	}
	p.Do = func(ctx context.Context) error {
		if err := configure(ctx); err != nil {
			return err
		}
		h, _, err := kubelet(ctx)
		if err != nil {
			return err
		}
		return system.RunAll(ctx, h, []string{"systemctl", "start", "kubelet.service"})
	}
	p.Explain = func(ctx context.Context) ([]phase.Change, error) {
		changes, err := explain(ctx)
		if err != nil {
			return nil, err
		}
		_, up, err := kubelet(ctx)
		if err == nil && !up {
			changes = append(changes, phase.Change{Kind: phase.ChangeStart, Name: "kubelet"})
		}
		return changes, err
	}
	if ih.Role == inventory.RoleControlPlane {
		p.Gate = []phase.Check{gate.KubeletHealthy(k.Session, ih), gate.ComponentsRunning(k.Session, ih)}
		p.GateTimeout = timing.RestartTimeout
		if !k.Cluster.IsAdopted() {
			p = authenticationReload{k, ih}.before(p)
		}
		p = gate.Watched(k.Session, ih, p)
	}
	return p
}
