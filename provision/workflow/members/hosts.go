package members

import (
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
)

// remainingHosts returns the cluster without the leaving hosts. Hosts of the inventory
// that have not joined yet do not count as remaining.
func remainingHosts(all *node.Kit, leaving []string, lost ...inventory.Host) *node.Kit {
	s := all.Only(func(ih inventory.Host) bool {
		return !slices.Contains(leaving, ih.Name) && (all.Facts[ih.Name].Marker.Cluster == all.Cluster.Metadata.Name || all.LeftOut()[ih.Name] != nil)
	}, lost...)
	return &node.Kit{Session: s, Facts: all.Facts, StartingPoint: all.StartingPoint}
}

// Removable checks from the inventory alone that a host can be removed.
func Removable(c *inventory.Cluster, name string) error {
	_, err := findLeaving(c, name)
	return err
}

// FindRemovable returns the named node if the cluster can run without it.
func FindRemovable(c *inventory.Cluster, name string) (inventory.Host, error) {
	if ih, _ := c.HostByName(name); ih.Role == inventory.RoleLoadBalancer {
		return ih, &failure.ConflictError{What: name + " is a balancer", Why: "it has no etcd member and no Node",
			Run: "if it runs, ha-install remove INVENTORY " + name + "; if it is dead, delete it from the inventory, then ha-install apply INVENTORY"}
	}
	return findLeaving(c, name)
}

// findLeaving also accepts a balancer.
func findLeaving(c *inventory.Cluster, name string) (inventory.Host, error) {
	ih, ok := c.HostByName(name)
	switch {
	case !ok:
		return ih, &failure.ConflictError{What: "the inventory has no host " + name + c.SuggestHost(name), Why: "a host must stay in the inventory until it is removed from the cluster",
			Run: "if you deleted its entry, put it back, then the same command again"}
	case ih.Role == inventory.RoleLoadBalancer && c.Balances(ih) && len(c.Balancers()) == 1:
		return ih, lastBalancer(name)
	case ih.Role == inventory.RoleControlPlane && len(c.ControlPlanes()) == 1:
		return ih, &failure.ConflictError{What: name + " is the last master", Why: "without it there is no cluster",
			Run: "add other masters first. Only to take the whole cluster down: ha-install reset INVENTORY"}
	}
	return ih, nil
}

func lastBalancer(name string) error {
	return &failure.ConflictError{What: name + " is the last balancer", Why: "without it no host holds the VIP",
		Run: "add another one to the inventory, and run ha-install apply INVENTORY first"}
}

// verifyRemaining does not wait for a host whose join was interrupted. Only apply finishes that, and
// apply needs the dead hosts removed first.
func verifyRemaining(k *node.Kit) phase.Phase {
	p := controlplane.Verify(k)
	joined, joining := k.SplitByInService(k.Remaining(k.Cluster.Nodes()))
	if len(joining) == 0 {
		return p
	}
	masters, _ := k.SplitByInService(k.Cluster.ControlPlanes())
	p.Gate = []phase.Check{gate.QuorumWhileJoining(k.Session, "verify", masters...)}
	for _, ih := range joined {
		p.Gate = append(p.Gate, gate.NodeReady(k.Session, ih), gate.EndpointReachableFrom(k.Session, ih))
	}
	text := "not joined yet: " + strings.Join(inventory.HostNames(joining), ", ") + "; run ha-install apply INVENTORY"
	p.Gate = append(p.Gate, phase.Announce("joining", text, nil).Gate...)
	return p
}

func onlyWorkers(hosts []inventory.Host) func() bool {
	return func() bool {
		return !slices.ContainsFunc(hosts, func(ih inventory.Host) bool { return ih.Role != inventory.RoleWorker })
	}
}
