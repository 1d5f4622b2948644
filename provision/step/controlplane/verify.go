package controlplane

import (
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/node"
)

const verifyTimeout = 5 * time.Minute

// Verify checks the finished cluster: voters, data, control plane components, leaders,
// backends and nodes. It changes nothing.
func Verify(k *node.Kit) phase.Phase { return VerifyWith(k, gate.AllMastersVote(k.Session)) }

// VerifyWith verifies the cluster with a custom check of etcd's members.
func VerifyWith(k *node.Kit, votes phase.Check) phase.Phase {
	checks := []phase.Check{votes}
	for _, ih := range k.Remaining(k.Cluster.ControlPlanes()) {
		checks = append(checks, gate.UnlessCrashing(k.Session, ih, time.Time{}, gate.ComponentsHealthy(k.Session, ih)))
	}
	checks = append(checks, gate.LeadersElected(k.Session))
	if len(k.Cluster.Balancers()) > 0 { // first: connections hang if two hosts hold the VIP
		checks = append(checks, balancer.OneVIPHolder(k))
	}
	checks = append(checks, gate.AllBackendsReachable(k.Session), gate.NodesReady(k.Session))
	if k.Cluster.Spec.Network.CNI.Managed() {
		checks = append(checks, gate.PodNetworkReady(k.Session))
	}
	return phase.Phase{Name: "verify", Gate: checks, GateTimeout: verifyTimeout}
}
