package podnetwork

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
)

func TestCiliumIsUpgradedOneMinorAtATime(t *testing.T) {
	t.Parallel()
	for image, refused := range map[string]bool{
		"":                                      false,
		"example.com:5000/cilium:own":           false,
		"example.com/cilium:v1.20.9":            false,
		"example.com/cilium:v1.19.1@sha256:123": false,
		"example.com/cilium:v1.18.7@sha256:123": true,
		"example.com/cilium:v1.21.0":            true,
	} {
		if got := skippedMinor(image, "1.20.5"); (got != nil) != refused {
			t.Errorf("%q: %q", image, got)
		}
	}
}

func TestWhatARunningCiliumCannotChange(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		config map[string]string
		values map[string]any
		want   string
	}{
		{map[string]string{"ipam": "kubernetes"}, nil, ""},
		{map[string]string{"ipam": "kubernetes", "routing-mode": "native"}, map[string]any{"routingMode": "native"}, ""},
		{map[string]string{"ipam": "kubernetes", "routing-mode": "native"}, nil, "routingMode: the cluster has native"},
		{map[string]string{"ipam": "cluster-pool"}, nil, "ipam.mode: the cluster has cluster-pool"},
		{map[string]string{"ipam": "kubernetes", "tunnel-protocol": "geneve"}, map[string]any{"tunnelProtocol": "geneve"}, "port: the cluster has 6081"},
	} {
		got := strings.Join(ciliumChanges(row.config, inventory.CNI{Plugin: inventory.CNICilium, Cilium: inventory.Cilium{Values: row.values}}), "")
		if (got == "") != (row.want == "") || !strings.Contains(got, row.want) {
			t.Errorf("%v: %q, want %q", row.config, got, row.want)
		}
	}
}
