package kube

import (
	"context"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// resolvedConf is what kubeadm gives a kubelet whose host runs systemd-resolved.
const resolvedConf = "resolvConf: /run/systemd/resolve/resolv.conf\n"

// UnsetResolvConf removes resolvConf from the shared kubelet configuration. kubeadm init
// detects it on its own host and uploads it. A host without systemd-resolved lacks that
// file, so its kubelet would start no pod. kubeadm join detects it again where it exists.
func (c *Client) UnsetResolvConf(ctx context.Context) error {
	unset := func(m *corev1.ConfigMap) error {
		common, found := strings.CutPrefix(m.Data["kubelet"], resolvedConf)
		if !found {
			common = strings.Replace(m.Data["kubelet"], "\n"+resolvedConf, "\n", 1)
		}
		if common != m.Data["kubelet"] {
			m.Data["kubelet"] = common
		}
		return nil
	}
	// kubeadm reports a missing one more clearly.
	return EditConfigMaps(ctx, c, ConfigMapEdit{Namespace: metav1.NamespaceSystem, Name: "kubelet-config", Optional: true, Edit: unset})
}
