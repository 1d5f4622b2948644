package upgrade

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

func TestContainerd1IsRefusedFrom139(t *testing.T) {
	if needsContainerd2("v1.38.0") || !needsContainerd2("v1.39.0") {
		t.Error("containerd 2 is needed from 1.39 on")
	}
	for _, row := range []struct {
		name, kubelet, runtime string
		refused                bool
	}{
		{"w-1", "v1.38.0", "containerd://1.7.27", true},
		{"w-1", "v1.38.0", "containerd://2.1.4", false},
		{"w-1", "v1.39.0", "containerd://1.7.27", false},
		{"unlisted", "v1.38.0", "containerd://1.7.27", false},
	} {
		var n corev1.Node
		n.Name, n.Status.NodeInfo.KubeletVersion, n.Status.NodeInfo.ContainerRuntimeVersion = row.name, row.kubelet, row.runtime
		err := refuseContainerd1("v1.39.0", []string{"w-1"}, []corev1.Node{n})
		if (err != nil) != row.refused || err != nil && !strings.Contains(err.Error(), "runs on w-1") {
			t.Errorf("%+v: %v", row, err)
		}
	}
}
