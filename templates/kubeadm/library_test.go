package kubeadm

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestProxyModeOfEveryKubeadm(t *testing.T) {
	for _, row := range []struct{ wanted, running, pending string }{
		{"", `""`, ""},
		{"", "iptables", ""},
		{"iptables", "iptables", ""},
		{"", "nftables", "mode: nftables, will be unset"},
		{"nftables", "iptables", "mode: iptables, will be nftables"},
		{"iptables", `""`, "mode: will be set"},
	} {
		c := clusters.Prod()
		c.Spec.Kubeadm.KubeProxyConfiguration = map[string]any{"mode": row.wanted}
		got, err := PendingChanges(c, KubeProxyGroup, []byte("mode: "+row.running))
		if err != nil || strings.Join(got, "; ") != row.pending {
			t.Errorf("%+v: %q, %v", row, got, err)
		}
	}
}

func TestGatesOfOlderKubeadm(t *testing.T) {
	for _, row := range []struct {
		version, gate string
		accepted      bool
	}{
		{"v1.36.8", "PublicKeysECDSA", true},
		{"v1.35.12", "NodeLocalCRISocket", true},
		{"v1.37.3", "PublicKeysECDSA", false},
		{"v1.36.8", "Misspelled", false},
		{"v1.38.0", "RootlessControlPlane", true},
	} {
		c := clusters.Prod()
		c.Spec.Kubernetes.Version = row.version
		c.Spec.Kubeadm.ClusterConfiguration = map[string]any{"featureGates": map[string]any{row.gate: true}}
		_, compared := Edits(c, KubeletGroup, nil)
		if err := Validate(c); (err == nil) != row.accepted || (compared == nil) != row.accepted {
			t.Errorf("%+v: %v, %v", row, err, compared)
		}
	}
}
