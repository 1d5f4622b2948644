package inputs

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
)

// KubeRouterUnused reports whether the cluster is established and has no kube-router.
// It gets none unless the inventory asks for it. In doubt, the answer is no.
func KubeRouterUnused(ctx context.Context, s *session.Session) bool {
	if !slices.ContainsFunc(s.Cluster.ControlPlanes(), func(ih inventory.Host) bool {
		marker, err := state.ReadMarker(ctx, s.On(ih.Name))
		return err == nil && marker.Established
	}) {
		return false
	}
	installed, err := session.FromAPI(s, netpolicy.Installed)(ctx)
	return err == nil && !installed
}
