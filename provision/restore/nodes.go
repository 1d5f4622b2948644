package restore

import (
	"context"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/internal/unlisted"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/podnetwork"
	"github.com/ha-install/ha-install/templates/timing"
)

// unlistedLimit is short, because the API may be what the restore has to bring back.
const unlistedLimit = 10 * time.Second

// readUnlisted returns the Nodes that the whole inventory lacks.
func (r *InPlace) readUnlisted(ctx context.Context) (unlisted.Nodes, error) {
	ctx, cancel := timing.WithTimeout(ctx, unlistedLimit, timing.SurveyTrips)
	defer cancel()
	client, err := r.AnyAPI(ctx)
	if err != nil {
		return nil, err
	}
	return unlisted.Read(ctx, client, r.FullCluster)
}

// checkUnlisted refuses to delete the Node of a host that the restore cannot reach. Its kubelet would
// never register again by itself. Without an API it cannot know, and leaves a warning.
func (r *InPlace) checkUnlisted(ctx context.Context, inBackup func(node string) bool) error {
	if !r.etcdBefore.State.HasQuorum() {
		r.nodesUnknown = true
		return nil
	}
	nodes, err := r.readUnlisted(ctx)
	r.unlisted, r.nodesUnknown = nodes, err != nil
	return nodes.Where(func(n unlisted.Node) bool { return !inBackup(n.Name) }).Refuse(
		"they joined after the backup, so the restore deletes their Nodes. ha-install cannot reach their kubelets to register them again")
}

const unknownNodes = "no API server could list the Nodes before the restore. A host that joined after the backup loses its Node; " +
	"if the inventory lacks it, add it and run ha-install apply INVENTORY afterwards"

// nodeWarnings describe the Nodes that the restore leaves to the operator.
func (r *InPlace) nodeWarnings() (all []string) {
	if len(r.unlisted) > 0 {
		all = append(all, r.unlisted.String()+": not in the inventory; restart their kubelets after the restore")
	}
	if r.nodesUnknown {
		all = append(all, unknownNodes)
	}
	return all
}

// repairMaster gives a master that joined after the backup its role, which the next gates wait for.
func (r *InPlace) repairMaster(ih inventory.Host) phase.Phase {
	return afterAPIStart(node.RepairRole(r.Session, r.FullCluster, ih))
}

// repairNetwork connects a Node that joined or registered after the backup to the pod network.
func (r *InPlace) repairNetwork(ih inventory.Host) phase.Phase {
	p := afterAPIStart(podnetwork.Repair(r.Session, ih))
	p.After = append(p.After, "restart-kubelet") // a worker does not wait for the phases of masters
	return p
}

// pinIPv6 is for the Nodes that registered again, and so lost their annotations.
func (r *InPlace) pinIPv6() (stages []phase.Stage) {
	for _, p := range podnetwork.PinIPv6(r.Session) {
		stages = append(stages, phase.One(afterAPIStart(p)))
	}
	return stages
}
