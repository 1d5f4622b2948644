package rotate

import (
	"context"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/internal/unlisted"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/timing"
)

// requireNobodyLeftOut refuses while a Node would not get its new certificates.
func (r *rotation) requireNobodyLeftOut(ctx context.Context) error {
	nodes, err := r.unlistedNodes(ctx)
	if err != nil {
		return err
	}
	return phase.Join(
		nodes.Refuse("ha-install cannot give their kubelets new certificates, so the end of the rotation would cut them off"),
		refuseLeftBehind(r.LeftBehind()),
	)
}

func refuseLeftBehind(workers []inventory.Host) error {
	if len(workers) == 0 {
		return nil
	}
	return &failure.ConflictError{
		What: strings.Join(inventory.HostNames(workers), ", ") + " missed an earlier rotation",
		Why:  "a rotation replaces only certificates of the current CAs",
		Run:  "ha-install apply INVENTORY, which brings them back; then the same command again",
	}
}

// unlistedNodes waits for an API server, because an interrupted run may have left one starting.
func (r *rotation) unlistedNodes(ctx context.Context) (nodes unlisted.Nodes, _ error) {
	ctx, cancel := timing.WithTimeout(ctx, phase.DefaultGateTimeout, timing.StepTrips)
	defer cancel()
	err := phase.Wait(ctx, phase.Check{Name: "the list of Nodes", Run: func(ctx context.Context) error {
		client, err := r.AnyAPI(ctx)
		if err == nil {
			nodes, err = unlisted.Read(ctx, client, r.Cluster)
		}
		return err
	}})
	return nodes, err
}
