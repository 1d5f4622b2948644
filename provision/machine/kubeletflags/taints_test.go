package kubeletflags

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
)

var twoTaints = []corev1.Taint{{Key: "a", Effect: corev1.TaintEffectNoSchedule}, {Key: "b", Value: "c", Effect: corev1.TaintEffectNoExecute}}

func TestFirstTaintsLeaveTheFileAsItWas(t *testing.T) {
	const flag = "--register-with-taints=a:NoSchedule,b=c:NoExecute"
	file := func(flags string) string { return "# a comment\nKUBELET_KUBEADM_ARGS=\"" + flags + "\"\n" }
	f := FirstTaints{Taints: twoTaints}
	for have, want := range map[string]string{
		"":                                    "  " + flag,
		"--v 2 --a=1":                         "--v 2 --a=1  " + flag,
		"--v=2 " + flag:                       "--v=2 " + flag,
		"--register-with-taints x:NoSchedule": "--register-with-taints x:NoSchedule",
	} {
		if got := f.added(f.added(file(have))); got != file(want) {
			t.Errorf("added to %q: %s", have, got)
		}
		if got := f.removed(file(want)); got != file(have) {
			t.Errorf("removed from %q: %s", want, got)
		}
	}
}

func TestFirstTaintsGiveWayToTheInventory(t *testing.T) {
	configured := map[string]any{"registerWithTaints": twoTaints[:1]}
	var plain, common inventory.Cluster
	common.Spec.Kubeadm.KubeletConfiguration = configured
	for name, f := range map[string]FirstTaints{
		"usual":                       {Cluster: &plain, Taints: twoTaints},
		"no taints":                   {Cluster: &plain},
		"the host's flag":             {Cluster: &plain, Taints: twoTaints, Node: inventory.Host{KubeletArgs: []inventory.Arg{{Name: registerWithTaints, Value: "x:NoSchedule"}}}},
		"the host's configuration":    {Cluster: &plain, Taints: twoTaints, Node: inventory.Host{KubeletConfiguration: configured}},
		"the cluster's configuration": {Cluster: &common, Taints: twoTaints},
	} {
		if got := f.applies(); got != (name == "usual") {
			t.Errorf("%s: applies is %t", name, got)
		}
	}
}
