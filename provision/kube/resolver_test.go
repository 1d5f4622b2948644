package kube

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/test/fake/kubeapi"
)

func TestUnsetResolvConf(t *testing.T) {
	for name, row := range map[string]struct{ is, want string }{
		"of a master with systemd-resolved": {"maxPods: 110\nresolvConf: /run/systemd/resolve/resolv.conf\nrotateCertificates: true\n", "maxPods: 110\nrotateCertificates: true\n"},
		"as the first line":                 {"resolvConf: /run/systemd/resolve/resolv.conf\nrotateCertificates: true\n", "rotateCertificates: true\n"},
		"a file of somebody else":           {"resolvConf: /etc/kubernetes/resolv.conf\n", "resolvConf: /etc/kubernetes/resolv.conf\n"},
		"none":                              {"maxPods: 110\n", "maxPods: 110\n"},
	} {
		t.Run(name, func(t *testing.T) {
			api, client := newAPI(t)
			api.Set("configmaps", "kube-system", "kubelet-config", corev1.ConfigMap{Data: map[string]string{"kubelet": row.is}})
			if err := client.UnsetResolvConf(t.Context()); err != nil {
				t.Fatal(err)
			}
			if data, _ := api.Get("configmaps", "kube-system", "kubelet-config")["data"].(kubeapi.Object); data["kubelet"] != row.want {
				t.Errorf("left is %v, want %q", data, row.want)
			}
		})
	}
	_, client := newAPI(t)
	if err := client.UnsetResolvConf(t.Context()); err != nil {
		t.Errorf("without the ConfigMap: %v", err)
	}
}
