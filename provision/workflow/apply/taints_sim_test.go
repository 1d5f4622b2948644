package apply_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/step/addons"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func withHosts(edit func(*inventory.Host)) *inventory.Cluster {
	c := scenario.WithoutCA(clusters.Prod())
	c.Spec.Hosts = slices.Clone(c.Spec.Hosts)
	for i := range c.Spec.Hosts {
		edit(&c.Spec.Hosts[i])
	}
	return c
}

// runOnWorker gives the pod a namespace of its own name.
func (s shop) runOnWorker(name, owner, spec string) {
	s.set("pods", name, name, fmt.Sprintf(`{metadata: {labels: {app: %s}, ownerReferences: [%s]}, spec: {nodeName: w-1, containers: [{name: c}], %s},
  status: {phase: Running, conditions: [{type: Ready, status: 'True'}]}}`, name, owner, spec))
}

func TestPodsLeaveByEvictionsBeforeATaintDeletesThem(t *testing.T) {
	t.Parallel()
	tainted := withHosts(func(h *inventory.Host) {
		if h.Name == "w-1" {
			h.Taints = []inventory.Taint{{Key: "gpu", Effect: "NoExecute"}}
		}
	})
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		const owner = "{apiVersion: apps/v1, kind: ReplicaSet, name: %s, uid: u, controller: true}"
		s.runOnWorker("web", fmt.Sprintf(owner, "web"), "")
		s.runOnWorker("trainer", fmt.Sprintf(owner, "trainer"), "tolerations: [{key: gpu, operator: Exists}]")
		s.set("poddisruptionbudgets", "web", "web", "{spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}, status: {disruptionsAllowed: 0}}")
		plan, err := scenario.PlanOf(s.t.Context(), s.t, s.World, tainted, s.dir)
		if text := fmt.Sprint(plan.Steps); err != nil || !strings.Contains(text, "ReplicaSet web/web has its pods evicted from w-1") || strings.Contains(text, "trainer") {
			s.t.Errorf("the plan is %s, %v", text, err)
		}
		_, err = scenario.ApplyChanges(s.t.Context(), s.World, tainted, s.dir)
		if n := typedNode(s.t, s.World, "w-1"); !strings.Contains(fmt.Sprint(err), "poddisruptionbudget web") || len(n.Spec.Taints) > 0 || n.Spec.Unschedulable {
			s.t.Fatalf("against the budget: %v; the Node has %+v", err, n.Spec)
		}
		s.API.Remove("poddisruptionbudgets", "web", "web")
		scenario.MustApply(s.t, s.World, tainted, s.dir)
		n := typedNode(s.t, s.World, "w-1")
		if s.API.Get("pods", "web", "web") != nil || s.API.Get("pods", "trainer", "trainer") == nil || len(n.Spec.Taints) != 1 || n.Spec.Unschedulable {
			s.t.Errorf("the pods are %q; the Node has %+v", s.API.Names("pods"), n.Spec)
		}

		n.Spec.Unschedulable, n.Annotations[kube.CordonedBy] = true, "apply" // as after a kill
		s.API.Set("nodes", "", "w-1", n)
		if ids, err := scenario.ApplyChanges(s.t.Context(), s.World, tainted, s.dir); err != nil || !slices.Equal(ids, []string{"w-1: uncordon"}) {
			s.t.Errorf("after a kill, apply changed %q, %v", ids, err)
		}
	})
}

func (s shop) status() status.Status {
	ctx, sess := s.connect()
	defer func() { _ = sess.Close() }()
	return status.Collect(ctx, sess)
}

func TestMastersOfARunningClusterTakePods(t *testing.T) {
	t.Parallel()
	open := withHosts(func(h *inventory.Host) {
		if h.Role == inventory.RoleControlPlane {
			h.Taints = []inventory.Taint{}
		}
	})
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		worker, master := typedNode(s.t, s.World, "w-1"), typedNode(s.t, s.World, "cp-1")
		worker.Spec.Taints, master.Labels[corev1.LabelNodeExcludeBalancers] = []corev1.Taint{{Key: "theirs", Effect: "NoSchedule"}}, ""
		s.API.Set("nodes", "", "w-1", worker)
		s.API.Set("nodes", "", "cp-1", master)
		warned := func() bool { return strings.Contains(fmt.Sprint(s.status().Warnings), "no Node accepts ordinary pods") }
		if !warned() {
			s.t.Error("status does not warn")
		}
		scenario.MustApply(s.t, s.World, open, s.dir)
		n := typedNode(s.t, s.World, "cp-1")
		if _, excluded := n.Labels[corev1.LabelNodeExcludeBalancers]; excluded || len(n.Spec.Taints) > 0 || warned() {
			s.t.Errorf("cp-1 has %v and %v, or status warns", n.Labels, n.Spec.Taints)
		}
		if ids, err := scenario.ApplyChanges(s.t.Context(), s.World, open, s.dir); err != nil || len(ids) > 0 {
			s.t.Errorf("another apply changed %q, %v", ids, err)
		}
	})
}

func TestADeadKubeProxyIsNoPass(t *testing.T) {
	t.Parallel()
	inShopOf(t, scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), func(s shop) {
		s.set("pods", "kube-system", "kube-proxy-x", `{metadata: {labels: {k8s-app: kube-proxy}}, spec: {nodeName: lb-1}}`) // of no Node
		for _, key := range s.API.Names("pods") {
			if name, _ := strings.CutPrefix(key, "kube-system/"); strings.HasPrefix(name, "kube-proxy") && strings.HasSuffix(name, "w-1") {
				s.API.Remove("pods", "kube-system", name)
			}
		}
		s.set("pods", "kube-system", "kube-proxy-y", `{metadata: {labels: {k8s-app: kube-proxy}}, spec: {nodeName: w-1}, status: {phase: Running,
  containerStatuses: [{state: {waiting: {reason: CrashLoopBackOff}}, lastState: {terminated: {message: unknown flag}}}]}}`)
		if st := s.status(); st.State == quorum.Pass || len(st.Causes) != 1 || !strings.Contains(st.Causes[0].Text, "w-1: its kube-proxy does not run") {
			s.t.Errorf("status says %s, %+v", st.State, st.Causes)
		}
		if _, _, err := s.apply(nil, addons.Consent{}); !strings.Contains(fmt.Sprint(err), "kube-proxy is not ready on w-1") {
			s.t.Errorf("apply says %v", err)
		}
	})
}
