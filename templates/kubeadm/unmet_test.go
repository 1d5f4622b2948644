package kubeadm

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestUnmet(t *testing.T) {
	own := func(c *inventory.Cluster, group string) map[string]any {
		switch group {
		case KubeletGroup:
			return c.Spec.Kubeadm.KubeletConfiguration
		case KubeProxyGroup:
			return c.Spec.Kubeadm.KubeProxyConfiguration
		}
		return c.Spec.Kubeadm.ClusterConfiguration
	}
	with := func(t *testing.T, group, raw string) *inventory.Cluster {
		c := clusters.Prod()
		var fields map[string]any
		if err := yaml.Unmarshal([]byte(raw), &fields); err != nil {
			t.Fatal(err)
		}
		k := &c.Spec.Kubeadm
		switch group {
		case KubeletGroup:
			k.KubeletConfiguration = fields
		case KubeProxyGroup:
			k.KubeProxyConfiguration = fields
		default:
			k.ClusterConfiguration = fields
		}
		return c
	}
	tests := []struct {
		name, group     string
		before, written string // the inventory's fields when the cluster was made, and now
		want            []string
	}{
		{"values that kubeadm normalizes", KubeletGroup, "same", `{maxPods: 200, nodeStatusUpdateFrequency: 60s, containerLogMaxSize: 50Mi, rotateCertificates: false,
			staticPodPath: null, reservedMemory: [{numaNode: 0, limits: {memory: 1024Mi}}], logging: {options: {json: {infoBufferSize: 1024Ki}}}}`, nil},
		{"defaults", "", "same", `{imageRepository: "", dns: null, encryptionAlgorithm: null, apiServer: {certSANs: [api.example.com], extraArgs: [{name: v, value: "2"}, {name: profiling, value: "false"}],
			extraVolumes: [{name: a, hostPath: /a, mountPath: /a, readOnly: false}]}, etcd: {local: {extraArgs: [{name: heartbeat-interval, value: "200"}]}}}`, nil},
		{"of kube-proxy", KubeProxyGroup, "same", `{mode: nftables, conntrack: {min: 0, tcpCloseWaitTimeout: 60s}}`, nil},
		{"other values", KubeletGroup, `{maxPods: 110}`, `{maxPods: 200, nodeStatusUpdateFrequency: 20s, featureGates: {NodeSwap: false}, evictionHard: {memory.available: 200Mi}}`,
			[]string{"spec.evictionHard.memory.available", "spec.featureGates.NodeSwap", "spec.maxPods", "spec.nodeStatusUpdateFrequency"}},
		{"a quantity spelled differently", KubeletGroup, `{reservedMemory: [{numaNode: 0, limits: {memory: 1Gi}}]}`, `{reservedMemory: [{numaNode: 0, limits: {memory: 1024Mi}}]}`, nil},
		{"another quantity", KubeletGroup, `{reservedMemory: [{numaNode: 0, limits: {memory: 1Gi}}]}`, `{reservedMemory: [{numaNode: 0, limits: {memory: 2Gi}}]}`, []string{"spec.reservedMemory[0]"}},
		{"an argument, a name", "", `{apiServer: {extraArgs: [{name: v, value: "2"}]}}`, `{apiServer: {certSANs: [api.example.com], extraArgs: [{name: v, value: "4"}, {name: max-requests-inflight, value: "800"}]}}`,
			[]string{"spec.apiServer.certSANs[api.example.com]", "spec.apiServer.extraArgs[max-requests-inflight]", "spec.apiServer.extraArgs[v]"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if tt.before == "same" {
				tt.before = tt.written
			}
			running, err := stored(with(t, tt.group, tt.before), tt.group)
			if err != nil {
				t.Fatal(err)
			}
			c := with(t, tt.group, tt.written)
			got, err := Unmet(c, "spec", own(c, tt.group), tt.group, running)
			if err != nil {
				t.Fatal(err)
			}
			if d := cmp.Diff(tt.want, got); d != "" {
				t.Errorf("(-want +got):\n%s", d)
			}
		})
	}
}
