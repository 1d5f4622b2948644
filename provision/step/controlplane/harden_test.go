package controlplane

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/provision/machine/layout"
)

func TestWithExistingState(t *testing.T) {
	const wanted = "- name: initial-cluster-state\n      value: existing\n"
	rows := []struct {
		name, document string
		changed        bool
		keeps          []string
	}{
		{"no etcd section", "clusterName: prod\n", true, []string{"clusterName: prod"}},
		{
			"an empty local etcd, as kubeadm writes it",
			"etcd:\n  local:\n    dataDir: /var/lib/etcd\n", true,
			[]string{"dataDir: /var/lib/etcd"},
		},
		{
			"other arguments stay",
			"etcd:\n  local:\n    extraArgs:\n    - name: quota-backend-bytes\n      value: \"8589934592\"\n",
			true, []string{"quota-backend-bytes", "8589934592"},
		},
		{
			"the flag with another value",
			"etcd:\n  local:\n    extraArgs:\n    - name: initial-cluster-state\n      value: new\n",
			true, nil,
		},
		{"fields of a later version stay", "somethingNew: {a: [1, 2]}\n", true, []string{"somethingNew"}},
		{"it is there already", "etcd:\n  local:\n    extraArgs:\n    - name: initial-cluster-state\n      value: existing\n", false, nil},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			out, changed, err := withExistingState([]byte(row.document))
			if err != nil || changed != row.changed {
				t.Fatalf("changed %t, %v", changed, err)
			}
			if !changed && string(out) != row.document {
				t.Errorf("it was rewritten:\n%s", out)
			}
			if strings.Count(string(out), "initial-cluster-state") != 1 || !strings.Contains(string(out), wanted) {
				t.Errorf("want the flag exactly once:\n%s", out)
			}
			for _, part := range row.keeps {
				if !strings.Contains(string(out), part) {
					t.Errorf("%q is lost:\n%s", part, out)
				}
			}
			if again, changed, err := withExistingState(out); changed || err != nil || string(again) != string(out) {
				t.Errorf("a second time: changed %t, %v", changed, err)
			}
		})
	}
	if _, _, err := withExistingState([]byte("a: [")); err == nil {
		t.Error("accepted invalid YAML")
	}
}

const etcdPod = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system, annotations: {a: b}}
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: registry.k8s.io/etcd:3.6.8-0
    command: [etcd, --name=cp-1%s, --snapshot-count=10000]
`

func TestHardenedManifest(t *testing.T) {
	const itself = "--initial-cluster=cp-1=https://198.51.100.21:2380"
	rows := []struct {
		name, flags string
		changed     bool
		initial     string
	}{
		{"kubeadm init's, without the flag", ", " + itself, true, itself},
		{"with the state new", ", --initial-cluster-state=new, " + itself, true, itself},
		{"with the state existing", ", " + itself + ", --initial-cluster-state=existing", false, itself},
		{"a joined master's, which lists its peers", `, "--initial-cluster=cp-10=https://198.51.100.30:2380,cp-1=https://198.51.100.21:2380", --initial-cluster-state=existing`, true, itself},
		{"one that does not name itself", ", --initial-cluster=cp-2=https://198.51.100.22:2380, --initial-cluster-state=existing", false, "--initial-cluster=cp-2=https://198.51.100.22:2380"},
	}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			in := fmt.Appendf(nil, etcdPod, row.flags)
			out, changed, err := HardenedManifest(in)
			if err != nil || changed != row.changed {
				t.Fatalf("changed %t, %v", changed, err)
			}
			if !changed && string(out) != string(in) {
				t.Error("it was rewritten")
			}
			var pod struct {
				Metadata struct{ Annotations map[string]string }
				Spec     struct {
					HostNetwork bool
					Containers  []struct{ Command []string }
				}
			}
			if err := yaml.Unmarshal(out, &pod); err != nil {
				t.Fatal(err)
			}
			command := pod.Spec.Containers[0].Command
			slices.Sort(command)
			want := []string{"--initial-cluster-state=existing", row.initial, "--name=cp-1", "--snapshot-count=10000", "etcd"}
			if diff := cmp.Diff(want, command); diff != "" || !pod.Spec.HostNetwork || pod.Metadata.Annotations["a"] != "b" {
				t.Errorf("command (-want +got):\n%s\n%s", diff, out)
			}
			if _, changed, err := HardenedManifest(out); changed || err != nil {
				t.Errorf("a second time: changed %t, %v", changed, err)
			}
		})
	}
	for name, bad := range map[string]string{
		"no YAML": "a: [", "an unknown field": "apiVersion: v1\nkind: Pod\nspce: {}\n", "no container": "apiVersion: v1\nkind: Pod\n",
	} {
		if _, _, err := HardenedManifest([]byte(bad)); err == nil || !strings.Contains(err.Error(), layout.EtcdManifest) {
			t.Errorf("%s: error %v", name, err)
		}
	}
}
