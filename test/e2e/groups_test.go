//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/templates"
)

// labHostsINI lists the lab's hosts as Ansible would.
const labHostsINI = `[haproxy]
lb-1 ansible_host=198.51.100.11
lb-2 ansible_host=198.51.100.12

[kube_control_plane]
cp-1 ansible_host=198.51.100.21
cp-2 ansible_host=198.51.100.22
cp-3 ansible_host=198.51.100.23

[canary]
cp-[3:3]

[kube_node:children]
gpu

[gpu]
`

const labWorkerINI = "w-1 ansible_host=198.51.100.31\n"

const labGroups = `
- name: canary
  kubeletConfiguration: {maxPods: 90}
- name: gpu
  labels: {example.com/gpu: "true"}
  taints: [{key: example.com/gpu, effect: PreferNoSchedule}]
  kubeletArgs: [{name: node-status-max-images, value: "7"}]
  kubeletConfiguration: {maxPods: 60, cpuManagerPolicy: static, kubeReserved: {cpu: 200m}}
  containerd:
    plugins:
      io.containerd.cri.v1.runtime:
        containerd:
          runtimes:
            gpu: {runtime_type: io.containerd.runc.v2}
`

// groups gives a running cluster groups, with hosts from an Ansible inventory, and takes them back.
// Clients must notice neither.
func groups(t *testing.T) {
	list := filepath.Join(t.TempDir(), "hosts.ini")
	writeList := func(text string) {
		if err := os.WriteFile(list, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	writeList(labHostsINI + labWorkerINI)
	plain := writeInventory(t, nil, nil)
	grouped := writeInventory(t, nil, func(d document) {
		var all []any
		if err := yaml.Unmarshal([]byte(labGroups), &all); err != nil {
			t.Fatal(err)
		}
		delete(d.spec(), "hosts")
		d.spec()["hostsFrom"], d.spec()["groups"] = list, all
	})
	kubeconfig := kubeconfigOf(t, plain)
	upgrade := func(t *testing.T, flags ...string) {
		ps := startProbes(t, kubeconfig, asTheyAre)
		args := append([]string{"upgrade", "--yes"}, flags...)
		r := ha(t, args...)
		ps.unnoticed(t, t.Name())
		r.want(t, 0)
		t.Logf("%s: %s", t.Name(), r.took.Round(100*time.Millisecond))
	}
	const before, after = "110 none 50", "60 static 7"
	kubectl(t, "label", "--overwrite", "node", "w-1", "theirs=1")
	defer kubectl(t, "label", "node", "w-1", "theirs-")

	t.Run("one group first", func(t *testing.T) {
		upgrade(t, "--group", "canary", grouped)
		wantKubeletSettings(t, map[string]string{"cp-1": before, "cp-3": "90 none 50", "w-1": before})
	})
	t.Run("the others", func(t *testing.T) {
		ha(t, "apply", "--yes", grouped).want(t, 0)
		wantWorker(t, "true 1 example.com/gpu", "w-1")
		wantKubeletSettings(t, map[string]string{"cp-1": before, "w-1": after})
	})
	t.Run("a host that vanishes from the list stays", func(t *testing.T) {
		writeList(labHostsINI)
		defer writeList(labHostsINI + labWorkerINI)
		ha(t, "apply", "--yes", grouped).want(t, 0)
		wantWorker(t, "true 1 example.com/gpu", "w-1")
	})
	t.Run("taken back", func(t *testing.T) {
		ha(t, "apply", "--yes", plain).want(t, 0)
		wantWorker(t, "1", "")
		upgrade(t, plain)
		wantKubeletSettings(t, map[string]string{"cp-3": before, "w-1": before})
	})
	t.Run("a worker joins with its group's settings", func(t *testing.T) {
		joining := writeInventory(t, nil, func(d document) {
			hosts := d.spec()["hosts"].([]any)
			hosts[len(hosts)-1].(map[string]any)["group"] = "small"
			d.spec()["groups"] = []any{map[string]any{"name": "small", "kubeletConfiguration": map[string]any{"maxPods": 40}}}
		})
		ha(t, "remove", "--confirm", "w-1", plain, "w-1").want(t, 0)
		onHost(t, "w-1", "test", "!", "-e", templates.KubeletDropInRoot)
		ha(t, "apply", "--yes", joining).want(t, 0)
		wantKubeletSettings(t, map[string]string{"w-1": "40 none 50"})
		upgrade(t, plain)
		wantKubeletSettings(t, map[string]string{"w-1": before})
	})
	onEach(t, baseNodes, "rm -rf "+templates.KubeletDropInRoot)
}

// wantWorker checks the labels example.com/gpu and theirs of w-1, its taints, and which node has the runtime.
func wantWorker(t *testing.T, want, withRuntime string) {
	t.Helper()
	got := kubectl(t, "get", "node", "w-1", "-o", `jsonpath={.metadata.labels.example\.com/gpu} {.metadata.labels.theirs} {.spec.taints[*].key}`)
	if strings.TrimSpace(got) != want {
		t.Errorf("w-1 has %q, want %q", got, want)
	}
	// A kubelet reports the runtimes of the running containerd with its next status.
	awaitOnHost(t, "cp-1", "the runtime gpu on exactly these nodes: "+withRuntime, `test "$(kubectl --kubeconfig /etc/kubernetes/admin.conf get nodes --no-headers \
		-o 'custom-columns=N:.metadata.name,R:.status.runtimeHandlers[*].name' | awk '/gpu/ { print $1 }')" = "`+withRuntime+`"`)
}

// wantKubeletSettings asks running kubelets for their maxPods, cpuManagerPolicy and nodeStatusMaxImages.
func wantKubeletSettings(t *testing.T, want map[string]string) {
	t.Helper()
	for host, settings := range want {
		var answer struct {
			KubeletConfig struct {
				MaxPods, NodeStatusMaxImages int
				CPUManagerPolicy             string
			}
		}
		if err := json.Unmarshal([]byte(kubectl(t, "get", "--raw", "/api/v1/nodes/"+host+"/proxy/configz")), &answer); err != nil {
			t.Fatal(err)
		}
		if c := answer.KubeletConfig; fmt.Sprintf("%d %s %d", c.MaxPods, c.CPUManagerPolicy, c.NodeStatusMaxImages) != settings {
			t.Errorf("the kubelet of %s runs with %+v, want %s", host, c, settings)
		}
	}
}
