package apply

import (
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/step/node"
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
	p := node.Reconfigure(k, ih, templates.AuthenticationPath)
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
