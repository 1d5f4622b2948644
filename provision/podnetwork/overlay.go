package podnetwork

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/flannel"
)

// RequireSameOverlay refuses another vxlan port for a running flannel.
//
// Deprecated: use RequireSameNetwork, which also knows Cilium.
func RequireSameOverlay(ctx context.Context, c *inventory.Cluster, client *kube.Client) error {
	running, err := readFlannel(ctx, client)
	return cmp.Or(err, requireFlannelPort(running, c.Spec.Network.CNI.OverlayPort()))
}

// readFlannel returns nil if the cluster has no flannel of ours.
func readFlannel(ctx context.Context, client *kube.Client) (*flannel.Backend, error) {
	cm, err := client.CoreV1().ConfigMaps(flannel.Namespace).Get(ctx, flannel.ConfigMap, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var running struct{ Backend flannel.Backend }
	_ = json.Unmarshal([]byte(cm.Data[flannel.ConfigKey]), &running) // then no vxlan runs, and the phase "network" writes it again
	return &running.Backend, nil
}

// requireFlannelPort refuses another port. flannel reads it when it starts, so each node would drop out of
// the pod network at its next reboot.
func requireFlannelPort(running *flannel.Backend, wanted int) error {
	if wanted == 0 || running == nil || running.Type != inventory.CNIBackendVXLAN {
		return nil
	}
	is := cmp.Or(running.Port, inventory.DefaultOverlayPort)
	if is == wanted {
		return nil
	}
	return phase.Final(&failure.ConflictError{
		What: fmt.Sprintf("the pod network uses UDP port %d, the inventory wants %d", is, wanted),
		Why:  "nodes with different ports cannot reach each other, so a change interrupts all pod traffic",
		Run: fmt.Sprintf("write spec.network.cni.port: %d. To change it anyway: kubectl delete namespace %s, then ha-install apply INVENTORY",
			is, flannel.Namespace),
	})
}
