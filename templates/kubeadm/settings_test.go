package kubeadm

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestMatchesDocuments(t *testing.T) {
	c := clusters.Prod()
	c.Spec.Kubeadm.ClusterConfiguration = map[string]any{"apiServer": map[string]any{"certSANs": []any{"api.example.com"}}}
	given, err := InitDocuments(c, c.ControlPlanes()[1], Init{EtcdExisting: true})
	if err != nil {
		t.Fatal(err)
	}
	document, err := ClusterConfiguration(c, true)
	if err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		name     string
		from, to string
		want     bool
	}{
		{"as it was written", "", "", true},
		{"of another version", c.Spec.Kubernetes.Version, "v1.36.9", true},
		{"a master has left", "- cp-2\n", "- cp-1\n", true},
		{"another name", "- cp-2\n", "- mine.example.com\n", false},
		{"the first member was alone", "    - name: initial-cluster-state\n      value: existing\n", "", true},
		{"another argument", `value: "100"`, `value: "200"`, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			running := strings.Replace(string(document), tt.from, tt.to, 1)
			if tt.from != "" && running == string(document) {
				t.Fatalf("no %q in\n%s", tt.from, document)
			}
			if got, err := MatchesDocuments(given, []byte(running)); err != nil || got != tt.want {
				t.Errorf("%v, %v; want %v", got, err, tt.want)
			}
		})
	}
	if d := cmp.Diff([]string{"api.example.com"}, ExtraSANs(c)); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	if names := ExtraSANs(clusters.Prod()); names != nil {
		t.Errorf("an inventory without names of its own has %q", names)
	}
}

func TestPendingChanges(t *testing.T) {
	c := clusters.Prod()
	running, err := stored(c, KubeletGroup)
	if err != nil {
		t.Fatal(err)
	}
	onDisk := string(running) + "containerRuntimeEndpoint: unix:///run/containerd/containerd.sock\nserverTLSBootstrap: true\ncpuCFSQuota: false\n"
	onDisk = strings.Replace(onDisk, "containerRuntimeEndpoint: \"\"\n", "", 1)
	c.Spec.Kubeadm.KubeletConfiguration = map[string]any{"maxPods": 200, "containerLogMaxSize": "10Mi", "containerRuntimeEndpoint": "unix:///var/run/containerd/containerd.sock"}
	got, err := PendingChanges(c, KubeletGroup, []byte(onDisk))
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff([]string{"containerLogMaxSize: 50Mi, will be 10Mi", "serverTLSBootstrap: true, will be unset", "cpuCFSQuota: false, will be unset", "maxPods: will be set"}, got); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}
