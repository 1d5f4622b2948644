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

// RequireSameOverlay refuses another vxlan port for a running cluster. flannel reads it when it
// starts, so each node would drop out of the pod network at its next reboot.
func RequireSameOverlay(ctx context.Context, c *inventory.Cluster, client *kube.Client) error {
	wanted := c.Spec.Network.CNI.OverlayPort()
	if wanted == 0 {
		return nil
	}
	cm, err := client.CoreV1().ConfigMaps(flannel.Namespace).Get(ctx, flannel.ConfigMap, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	if err != nil {
		return err
	}
	var running struct{ Backend flannel.Backend }
	if json.Unmarshal([]byte(cm.Data[flannel.ConfigKey]), &running) != nil || running.Backend.Type != inventory.CNIBackendVXLAN {
		return nil // no vxlan runs, and the phase "network" writes the configuration again
	}
	is := cmp.Or(running.Backend.Port, inventory.DefaultOverlayPort)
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
