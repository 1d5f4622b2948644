package apply_test

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestNodesThatTheInventoryDoesNotHaveAreNamed(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	// One worker stays, because the masters of an inventory without any would register without their taint.
	const address = "198.51.100.32"
	c.Spec.Hosts = append(c.Spec.Hosts, inventory.Host{Name: "w-2", Address: address, InternalAddress: address, Role: inventory.RoleWorker})
	start := scenario.InstalledState(t, c, c)
	for _, row := range []struct{ gone, want string }{{"w-1", "does not have them: w-1\n"}, {"", ""}} {
		fakeclock.Run(t, func(t *testing.T) {
			var told []string
			tally, err := scenario.ApplyAll(t.Context(), start.World(t, c), scenario.WithoutCA(inventory.WithoutHost(c, row.gone)), dirs[0], nil, func(e phase.Event) {
				if e.Kind == phase.Notice && strings.Contains(e.Message, "left alone") {
					told = append(told, e.Message)
				}
			})
			if err != nil || tally.Changed > 0 || (row.want == "") != (len(told) == 0) || !strings.Contains(strings.Join(told, ""), row.want) {
				t.Errorf("without %q: changed %d, error %v, told %q, want %q", row.gone, tally.Changed, err, told, row.want)
			}
		})
	}
}

// TestTwoBalancersThatHoldTheVIPAreNotCalledDone: a firewall between them drops VRRP.
func TestTwoBalancersThatHoldTheVIPAreNotCalledDone(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Slow = true
		w.Host("lb-2").DropsVRRP = true
		_, err := scenario.ApplyAll(t.Context(), w, c, scenario.BaseDirs(t)[0], nil, nil)
		if err == nil || !strings.Contains(err.Error(), "lb-1 and lb-2 hold the VIP at once") || !strings.Contains(err.Error(), "112") {
			t.Errorf("error %v", err)
		}
		w.Host("lb-2").DropsVRRP = false
		if _, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), scenario.BaseDirs(t)[1], nil, nil); err != nil {
			t.Errorf("fixed: %v", err)
		}
	})
}

func TestAClusterIsDoneWhenPodsCanStart(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	for _, row := range []struct {
		name  string
		given func(*sim.World)
		want  string
	}{
		{"a scheduler that its kubelet has not probed yet is healthy", func(w *sim.World) { unprobedScheduler(w, "cp-2") }, ""},
		{"a running scheduler has not synced its informers", func(w *sim.World) {
			unprobedScheduler(w, "cp-2")
			w.Host("cp-2").Unsynced = true
		}, "kube-scheduler-cp-2 does not answer its kubelet's probes: 500 Internal Server Error: informer-sync"},
		{"a node is Ready before it has its pod network", func(w *sim.World) {
			node := w.API.Get("nodes", "", "w-1")
			delete(node["metadata"].(kubeapi.Object), "annotations")
			w.API.Set("nodes", "", "w-1", node)
		}, "flannel has not set up the pod network of w-1"},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			row.given(w)
			_, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil, nil)
			if (err == nil) != (row.want == "") || err != nil && !strings.Contains(err.Error(), row.want) {
				t.Errorf("%s: error %v, want %q", row.name, err, row.want)
			}
		})
	}
}

// unprobedScheduler makes a master's scheduler run without being Ready.
func unprobedScheduler(w *sim.World, master string) {
	const manifest = "/etc/kubernetes/manifests/kube-scheduler.yaml"
	const probe = "    name: kube-scheduler\n    readinessProbe: {httpGet: {host: 127.0.0.1, path: /readyz, port: 10259, scheme: HTTPS}}\n"
	h, name := w.Host(master), "kube-scheduler-"+master
	h.Put(manifest, 0o600, strings.Replace(string(h.Files[manifest].Content), "    name: kube-scheduler\n", probe, 1))
	pod := w.API.Get("pods", "kube-system", name)
	pod["status"].(kubeapi.Object)["conditions"] = []any{}
	w.API.Set("pods", "kube-system", name, pod)
}
