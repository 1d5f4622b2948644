package reset

import (
	"context"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/unlisted"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// unlistedLimit is short, because a reset must also work on a cluster that is down.
const unlistedLimit = 5 * time.Second

// begin reads the hosts, and the Nodes that the reset cannot reach.
func (r *clusterReset) begin(ctx context.Context) error {
	if err := r.probeHosts(ctx); err != nil || len(r.owned(r.Cluster.ControlPlanes())) == 0 {
		return err
	}
	ctx, cancel := timing.WithTimeout(ctx, unlistedLimit, timing.SurveyTrips)
	defer cancel()
	nodes, _ := session.FetchNodes(ctx, r.Session) // they only lose a notice
	r.unlisted = unlisted.Among(nodes, r.Cluster)
	return nil
}

// reportUnlisted comes first, so that a plan shows it too.
func (r *clusterReset) reportUnlisted() []phase.Stage {
	if len(r.unlisted) == 0 {
		return nil
	}
	text := "reset does not clean these Nodes, because the inventory lacks them: " + r.unlisted.String() +
		"\n  Their pods keep running without a cluster. To clean them too, add them to the inventory first, or run kubeadm reset on each."
	return []phase.Stage{phase.One(phase.Announce("unlisted", text, phase.Data{"unlisted": r.unlisted.Names()}))}
}
