package node

import (
	"context"
	"encoding/json"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/provision/kube"
)

// missedRestoreKey marks a worker whose kubelet a restore could not restart. It is on the Node, because the
// host may have been out of reach or unable to write.
const missedRestoreKey = "ha-install.io/missed-restore"

// MissedRestore reports whether a Node's kubelet may still act on the data from before a restore. Repair ends that.
func MissedRestore(n *corev1.Node) bool { return n.Annotations[missedRestoreKey] != "" }

// SetMissedRestore adds that mark, or removes it.
func SetMissedRestore(ctx context.Context, client *kube.Client, name string, missed bool) error {
	var value *string // null removes it
	if missed {
		value = new("true")
	}
	patch, err := json.Marshal(map[string]map[string]map[string]*string{"metadata": {"annotations": {missedRestoreKey: value}}})
	if err != nil {
		return err
	}
	_, err = client.CoreV1().Nodes().Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{})
	return err
}
