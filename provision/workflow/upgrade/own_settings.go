package upgrade

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
)

// ownChanges returns the plan's entry for the kubelet settings of a host and its group.
func (n nodeUpgradeState) ownChanges() []phase.Change {
	if len(n.ownFields) == 0 {
		return nil
	}
	return []phase.Change{{Kind: phase.ChangeFile, Name: "the kubelet's own settings", Text: strings.Join(n.ownFields, ", ")}}
}

// drainForOwnPolicies has the nodes with their own CPU or memory manager policy drained before any
// restart of their kubelet. The scripts know only the common policy, so they drop such a node's checkpoints.
func (u *clusterUpgrade) drainForOwnPolicies(ctx context.Context) error {
	for _, ih := range u.Remaining(u.Cluster.Nodes()) {
		if n := u.nodes[ih.Name]; n.ownPolicy && !n.staleCheckpoints {
			current, err := u.upToDate(ctx, ih)
			if err != nil {
				return err
			}
			n.staleCheckpoints = !current
			u.nodes[ih.Name] = n
		}
	}
	return nil
}

// outsideOfGroup returns the workers that an upgrade of one group leaves for later.
func outsideOfGroup(c *inventory.Cluster, group string) ([]string, error) {
	if group == "" {
		return nil, nil
	}
	member := func(ih inventory.Host) bool { return ih.Group == group }
	if !slices.ContainsFunc(c.Nodes(), member) {
		return nil, fmt.Errorf("the inventory has no node in the group %q", group)
	}
	return inventory.HostNames(slices.DeleteFunc(c.Workers(), member)), nil
}
