package provision

import (
	"context"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// tellUnmet reports the inventory's kubeadm fields that the cluster lacks. This is not
// an error, because replacing a master may be urgent.
func (a *apply) tellUnmet(ctx context.Context, client kubernetes.Interface) error {
	own := a.Cluster.Spec.Kubeadm
	var unmet []string
	for _, m := range []struct {
		component
		path string
		raw  map[string]any
	}{
		{component{configMap, configMapKey, ""}, "spec.kubeadm.clusterConfiguration", own.ClusterConfiguration},
		{ofKubelets, "spec.kubeadm.kubeletConfiguration", own.KubeletConfiguration},
		{ofKubeProxy, "spec.kubeadm.kubeProxyConfiguration", own.KubeProxyConfiguration},
	} {
		if len(m.raw) == 0 {
			continue
		}
		cm, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, m.configMap, metav1.GetOptions{})
		if apierrors.IsNotFound(err) { // a cluster may do without kube-proxy
			continue
		}
		if err != nil {
			return err
		}
		paths, err := kubeadm.Unmet(a.Cluster, m.path, m.raw, m.group, []byte(cm.Data[m.key]))
		if err != nil {
			phase.Tell(ctx, "settings of the inventory cannot be compared with the cluster's: "+err.Error())
		}
		unmet = append(unmet, paths...)
	}
	if len(unmet) > 0 {
		phase.Tell(ctx, "the cluster runs without these settings of the inventory, and apply does not change them on existing nodes:\n  "+
			strings.Join(unmet, "\n  ")+"\nha-install upgrade INVENTORY applies them, even without a version change, one master at a time")
	}
	return nil
}
