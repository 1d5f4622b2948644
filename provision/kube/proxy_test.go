package kube

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/test/helper/proxied"
)

func TestTunnelsIgnoreProxies(t *testing.T) {
	proxied.Run(t, func() {
		for _, own := range []string{"", `, proxy-url: "http://proxy.invalid"`} {
			kubeconfig := "current-context: c\ncontexts: [{name: c, context: {cluster: c}}]\nclusters: [{name: c, cluster: {server: 'https://api.invalid'" + own + "}}]"
			c, err := NewClient(proxied.Tunnel{}, proxied.Address, []byte(kubeconfig), nil)
			if err != nil {
				t.Fatal(err)
			}
			_, err = c.CoreV1().Nodes().List(t.Context(), metav1.ListOptions{})
			wantError(t, err, proxied.ErrDirect.Error())
		}
		for _, scheme := range []string{"http://", "https://"} {
			wantError(t, askHealth(t.Context(), proxied.Tunnel{}, scheme+proxied.Address), proxied.ErrDirect.Error())
		}
	})
}
