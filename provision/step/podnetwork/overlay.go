package podnetwork

import (
	"cmp"
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/templates/flannel"
)

// RequireSameOverlay refuses another vxlan port for a running flannel.
//
// Deprecated: use RequireSameNetwork, which also knows Cilium.
func RequireSameOverlay(ctx context.Context, c *inventory.Cluster, client *kube.Client) error {
	running, err := netplugin.ReadFlannel(ctx, client)
	return cmp.Or(err, requireFlannelPort(running, c.Spec.Network.CNI.OverlayPort()))
}

func requireFlannelPort(running *flannel.Backend, wanted int) error {
	return phase.Final(netplugin.FlannelPortConflict(running, wanted).OrNil())
}
