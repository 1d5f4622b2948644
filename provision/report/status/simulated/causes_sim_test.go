package simulated

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	admissionv1 "k8s.io/api/admissionregistration/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func collect(t *testing.T, w *sim.World, c *inventory.Cluster, dial session.Dial) status.Status {
	ctx := w.Begin(t.Context(), nil)
	s := session.ConnectAsync(ctx, c, "", dial)
	defer s.Close()
	return status.Collect(ctx, s)
}

func installed(t *testing.T, c *inventory.Cluster) *sim.State {
	dir := scenario.BaseDirs(t)[0]
	return scenario.BuildState(t, c, func(t *testing.T, w *sim.World) { scenario.MustApply(t, w, c, dir) })
}

// editNode changes one part of a Node, such as its spec.
func editNode(name, part string, edit func(kubeapi.Object)) func(*sim.World) {
	return func(w *sim.World) {
		n := w.API.Get("nodes", "", name)
		edit(n[part].(kubeapi.Object))
		w.API.Set("nodes", "", name, n)
	}
}

var untaint = editNode("cp-2", "spec", func(spec kubeapi.Object) { delete(spec, "taints") })

func TestNoFalsePass(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := installed(t, c)
	for _, row := range []struct {
		says  string
		fault func(*sim.World)
		want  string // kind, host and command of the only cause
	}{
		{"a master's Node is deleted", func(w *sim.World) { w.API.Remove("nodes", "", "cp-2") }, "node-missing cp-2: ha-install apply INVENTORY"},
		{"it lacks its role", editNode("cp-2", "metadata", func(meta kubeapi.Object) { delete(meta, "labels") }), "node-unmarked cp-2: ha-install apply INVENTORY"},
		{"it lacks its taint", untaint, "node-unmarked cp-2: ha-install apply INVENTORY"},
		{"a worker has disk pressure", editNode("w-1", "status", func(s kubeapi.Object) {
			s["conditions"] = []kubeapi.Object{{"type": "Ready", "status": "True"}, {"type": "DiskPressure", "status": "True"}}
		}), "node-pressure w-1: kubectl describe node w-1"},
		{"containerd's own disk is full", func(w *sim.World) { w.Host("w-1").Mount("/var/lib/containerd", 99, 1) }, "disk-full w-1: du -xah /var/lib/containerd | sort -h | tail"},
		{"the kubelet's has no inodes", func(w *sim.World) { w.Host("cp-1").Mount("/var/lib/kubelet", 1, 100) }, "disk-full cp-1: du -x --inodes /var/lib/kubelet | sort -n | tail"},
		{"a master's sshd forbids tunnels", func(w *sim.World) { w.Host("cp-2").ForbidsTunnels = true }, "tunnels-forbidden cp-2: sshd -T | grep -E 'forwarding|permitopen'"},
		{"a worker's does", func(w *sim.World) { w.Host("w-1").ForbidsTunnels = true }, "tunnels-forbidden w-1: sshd -T | grep -E 'forwarding|permitopen'"},
		{"containerd is stopped", func(w *sim.World) { w.Host("w-1").Units["containerd.service"].Active = false }, "stopped w-1: systemctl enable --now containerd"},
		{"a manifest has a copy", func(w *sim.World) {
			files := w.Host("cp-2").Files
			files[layout.APIServerManifest+".bak"] = files[layout.APIServerManifest]
		}, "stray-manifest cp-2: mv --backup=numbered /etc/kubernetes/manifests/kube-apiserver.yaml.bak /etc/kubernetes/"},
		{"a webhook has no Service", func(w *sim.World) {
			w.API.Set("validatingwebhookconfigurations", "", "left", admissionv1.ValidatingWebhookConfiguration{Webhooks: []admissionv1.ValidatingWebhook{{
				Name: "a.example.com", Rules: make([]admissionv1.RuleWithOperations, 1),
				ClientConfig: admissionv1.WebhookClientConfig{Service: &admissionv1.ServiceReference{Namespace: "default", Name: "gone"}},
			}}})
		}, "webhook-dead : kubectl get validatingwebhookconfiguration left -o yaml >>validatingwebhookconfiguration-left.yaml && " +
			"kubectl delete validatingwebhookconfiguration left"},
		{"an aggregated API is down", func(w *sim.World) {
			w.API.Set("apiservices", "", "v1.m", kubeapi.Object{"spec": kubeapi.Object{"service": kubeapi.Object{"name": "m"}},
				"status": kubeapi.Object{"conditions": []kubeapi.Object{{"type": "Available", "status": "False"}}}})
		}, "api-unavailable : kubectl describe apiservice v1.m"},
		{"a member went back in time", func(w *sim.World) {
			w.Host("cp-3").EtcdDown = true
			w.Host("cp-3").Says("etcd", "panic: tocommit(9) is out of range [lastIndex(5)]")
		}, "log-out-of-range cp-3: ha-install replace INVENTORY cp-3"},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			row.fault(w)
			st := collect(t, w, c, w.Dial)
			if st.State != quorum.Degraded || len(st.Causes) != 1 || st.Causes[0].Kind+" "+st.Causes[0].Host+": "+st.Causes[0].Command != row.want {
				t.Errorf("%s: %s, causes %+v, problems %q\nwant %s", row.says, st.State, st.Causes, st.Problems, row.want)
			}
		})
	}
}

func TestWhatIsMeantStillPasses(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := installed(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		untaint(w)
		w.API.Remove("pods", "kube-system", "kube-apiserver-cp-1") // only a mirror of what runs
		fresh := w.API.Get("pods", "kube-system", "kube-scheduler-cp-2")
		fresh["status"] = kubeapi.Object{"phase": "Pending"}
		w.API.Set("pods", "kube-system", "kube-scheduler-cp-2", fresh)
		w.API.Set("nodes", "", "w-9", kubeapi.Object{})
		open := clusters.Prod()
		open.Spec.Hosts[slices.IndexFunc(open.Spec.Hosts, func(h inventory.Host) bool { return h.Name == "cp-2" })].Taints = []inventory.Taint{}
		st := collect(t, w, open, w.Dial)
		if st.State != quorum.Pass || len(st.Causes) > 0 || !strings.Contains(strings.Join(st.Warnings, "\n"), "w-9") {
			t.Errorf("%s, problems %q, warnings %q", st.State, st.Problems, st.Warnings)
		}
		for _, call := range w.Trace() {
			if strings.Contains(call.Name, "last-words") {
				t.Errorf("it read the logs of a healthy host: %+v", call)
			}
		}
	})
}

// failingScript is a host on which one script fails.
type failingScript struct {
	host.Host
	script string
}

func (f failingScript) Query(ctx context.Context, argv ...string) ([]byte, error) {
	if slices.Contains(argv, f.script) {
		return nil, errors.New("fork: out of memory")
	}
	return f.Host.Query(ctx, argv...)
}

func TestACheckThatWasNotMadeIsNoPass(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := installed(t, c)
	for name, scripts := range map[string][]string{"w-1": {shell.Text("read/host_probe.sh"), shell.Text("read/node_probe.sh")}, "cp-1": {shell.Text("read/schedule_status.sh")}} {
		for _, script := range scripts {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				st := collect(t, w, c, func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
					h, err := w.Dial(ctx, c, ih, dir)
					if ih.Name == name {
						h = failingScript{h, script}
					}
					return h, err
				})
				if st.State != quorum.Degraded || len(st.Problems) != 1 || !strings.HasPrefix(st.Problems[0], name+": could not check ") {
					t.Errorf("%s, problems %q", st.State, st.Problems)
				}
			})
		}
	}
}
