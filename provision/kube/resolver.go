package kube

import (
	"context"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// resolvedConf is what kubeadm gives a kubelet whose host runs systemd-resolved.
const resolvedConf = "resolvConf: /run/systemd/resolve/resolv.conf\n"

// UnsetResolvConf removes resolvConf from the shared kubelet configuration. kubeadm init
// detects it on its own host and uploads it. A host without systemd-resolved lacks that
// file, so its kubelet would start no pod. kubeadm join detects it again where it exists.
func (c *Client) UnsetResolvConf(ctx context.Context) error {
	return onConflict(func() error {
		m, err := c.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, "kubelet-config", metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return nil // kubeadm reports this more clearly
		}
		if err != nil {
			return err
		}
		common, found := strings.CutPrefix(m.Data["kubelet"], resolvedConf)
		if !found {
			common = strings.Replace(m.Data["kubelet"], "\n"+resolvedConf, "\n", 1)
		}
		if common == m.Data["kubelet"] {
			return nil
		}
		m.Data["kubelet"] = common
		_, err = c.CoreV1().ConfigMaps(metav1.NamespaceSystem).Update(ctx, m, metav1.UpdateOptions{})
		return err
	})
}
