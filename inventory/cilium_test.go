package inventory

import (
	"strings"
	"testing"
)

func TestCilium(t *testing.T) {
	t.Parallel()
	with := func(settings string) string { return "cni: {plugin: cilium, cilium: {" + settings + "}}" }
	for fields, want := range map[string]string{
		"cni: {plugin: Cilium, port: 8473, networkPolicy: enforce}":                                                     "",
		with("version: v1.20.4, kubeProxyReplacement: true, values: {hubble: {enabled: true}, cni: {exclusive: true}}"): "",
		with("version: 1.21.0"):                                                               `cilium.version: "1.21.0" is not a patch of Cilium 1.20`,
		with("version: 1.20.4/../x"):                                                          "is not a patch",
		with("values: {kubeProxyReplacement: true}"):                                          "set spec.network.cni.cilium.kubeProxyReplacement",
		with("values: {ipam: {mode: cluster-pool}}"):                                          "values.ipam.mode: mode is set by the installer",
		"cni: {cilium: {version: 1.20.4}}":                                                    "Cilium is not installed with plugin flannel",
		"cni: {plugin: cilium, backend: vxlan}":                                               "only flannel has a backend",
		"cni: {plugin: cilium}\n  addons: [{name: cilium, chart: cilium.tgz}]":                "addons[0].name: the pod network's Helm release has this name",
		"cni: {plugin: cilium}\n  kubeadm: {clusterConfiguration: {proxy: {disabled: true}}}": "set spec.network.cni.cilium.kubeProxyReplacement",
	} {
		_, warnings, err := Parse("f", []byte(edit(t, base, "software:", fields+"\n  software:")))
		if got := report(warnings, err); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s:\n got %s\nwant %s", fields, got, want)
		}
	}
}
