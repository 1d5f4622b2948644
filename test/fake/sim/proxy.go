package sim

import (
	"reflect"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

// staleProxy stands for the pods of kube-proxy while they run with a former configuration.
const staleProxy = "kube-proxy-stale"

// UpgradeAddon is Addon in a running cluster. A new configuration does not restart kube-proxy: only a new template does.
func (h *Host) UpgradeAddon(config, name string) error {
	api := h.w.API
	field := func(resource, key string) any { return api.Peek(resource, metav1.NamespaceSystem, name)[key] }
	pods, settings := field("daemonsets", "spec"), field("configmaps", "data")
	if err := h.Addon(config, name); err != nil || name != "kube-proxy" {
		return err
	}
	switch {
	case !reflect.DeepEqual(pods, field("daemonsets", "spec")):
		restartProxies(api)
	case !reflect.DeepEqual(settings, field("configmaps", "data")), api.Peek("pods", metav1.NamespaceSystem, staleProxy) != nil:
		started := metav1.NewTime(time.Unix(1, 0))
		api.Set("pods", metav1.NamespaceSystem, staleProxy, corev1.Pod{
			ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"k8s-app": name}}, Status: corev1.PodStatus{StartTime: &started},
		})
		setProxyWrites(api, []metav1.ManagedFieldsEntry{{Manager: "kubeadm", Time: new(metav1.Now())}})
	}
	return nil
}

// restartProxies also forgets when the configuration was written, because that time differs between two worlds.
func restartProxies(api *kubeapi.Server) {
	if api.Peek("pods", metav1.NamespaceSystem, staleProxy) != nil {
		api.Remove("pods", metav1.NamespaceSystem, staleProxy)
		setProxyWrites(api, nil)
	}
}

func setProxyWrites(api *kubeapi.Server, writes []metav1.ManagedFieldsEntry) {
	var cm corev1.ConfigMap
	typed(api.Peek("configmaps", metav1.NamespaceSystem, "kube-proxy"), &cm)
	cm.ManagedFields = writes
	api.Set("configmaps", metav1.NamespaceSystem, "kube-proxy", cm)
}
