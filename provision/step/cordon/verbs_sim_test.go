package cordon_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// cluster is a simulated one with two workers, and the tenant "shop" with a pod on each.
type cluster struct {
	*sim.World
	t         *testing.T
	inventory *inventory.Cluster
	dir       string
}

// onCluster runs the test on a cluster of the wanted version, or of the older one.
func onCluster(t *testing.T, older bool, test func(c cluster)) {
	t.Parallel()
	want, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	want.Spec.Hosts = append(want.Spec.Hosts, clusters.Host(want, "w-1"))
	second := &want.Spec.Hosts[len(want.Spec.Hosts)-1]
	second.Name, second.Address = "w-2", "198.51.100.32"
	have := want
	if older {
		have = scenario.AtOlderVersion(want)
	}
	start := scenario.InstalledState(t, have, want)
	fakeclock.Run(t, func(t *testing.T) {
		c := cluster{start.World(t, want), t, scenario.WithoutCA(want), dir}
		c.Slow = true
		c.API.PageSize, c.API.TokensExpire = 8, true
		c.AddTenant("shop", 2)
		test(c)
	})
}

// run returns a workflow's notices and error. at is called when a phase starts, with its ID.
func (c cluster) run(w session.Workflow, at map[string]func()) (string, error) {
	ctx := c.Begin(c.t.Context(), nil)
	s := session.Connect(ctx, c.inventory, c.dir, c.Dial)
	defer func() { _ = s.Close() }()
	var said strings.Builder
	err := w.Run(ctx, s, nil, &phase.Runner{Events: func(e phase.Event) {
		if e.Kind == phase.Notice {
			said.WriteString(e.Message + "\n")
		}
		if act := at[phase.Phase{Name: e.Phase, Host: e.Host}.ID()]; act != nil && e.Kind == phase.Started {
			act()
		}
	}})
	return said.String(), err
}

func (c cluster) mustRun(w session.Workflow, at map[string]func()) string {
	c.t.Helper()
	said, err := c.run(w, at)
	if err != nil {
		c.t.Fatal(err)
	}
	return said
}

// refuses checks that a plan and a run fail with these texts, and change nothing.
func (c cluster) refuses(w session.Workflow, texts ...string) error {
	c.t.Helper()
	_, err := scenario.PlanBy(c.t.Context(), c.t, c.World, c.inventory, c.dir, func(ctx context.Context, s *session.Session) (session.Plan, error) {
		return w.Plan(ctx, s, nil)
	})
	c.wantError(err, texts...)
	before := c.Snapshot(nil)
	_, err = c.run(w, nil)
	if c.wantError(err, texts...); c.Snapshot(nil) != before {
		c.t.Error("something was changed before the refusal")
	}
	return err
}

func (c cluster) wantError(err error, texts ...string) {
	c.t.Helper()
	if err == nil {
		c.t.Fatalf("no error, want %q", texts)
	}
	c.wantText(err.Error(), texts...)
}

func (c cluster) wantText(got string, texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		if !strings.Contains(got, text) {
			c.t.Errorf("%q does not say %q", got, text)
		}
	}
}

// wantInService checks that no Node is cordoned, and that the tenant has so many ready pods.
func (c cluster) wantInService(pods int) {
	c.t.Helper()
	for _, name := range c.API.Names("nodes") {
		if spec, _ := c.API.Get("nodes", "", name[1:])["spec"].(kubeapi.Object); spec["unschedulable"] == true {
			c.t.Errorf("%s is cordoned", name[1:])
		}
	}
	if on := c.TenantPods("shop"); len(on) != pods {
		c.t.Errorf("pods are ready on %q, want %d", on, pods)
	}
}

func (c cluster) setQuota(pods int64) {
	c.API.Set("resourcequotas", "shop", "few", corev1.ResourceQuota{Spec: corev1.ResourceQuotaSpec{
		Hard: corev1.ResourceList{corev1.ResourcePods: *resource.NewQuantity(pods, resource.DecimalSI)},
	}})
	c.Reconcile()
}

func (c cluster) setBudget(tenant string, least int32) {
	c.API.Set("poddisruptionbudgets", tenant, "guard", policyv1.PodDisruptionBudget{Spec: policyv1.PodDisruptionBudgetSpec{
		MinAvailable: new(intstr.FromInt32(least)), Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": tenant}},
	}})
	c.Reconcile()
}

func (c cluster) setDeadWebhook(resources ...string) {
	c.API.Set("validatingwebhookconfigurations", "", "policy", admissionv1.ValidatingWebhookConfiguration{Webhooks: []admissionv1.ValidatingWebhook{{
		Name: "check.example.com", ClientConfig: admissionv1.WebhookClientConfig{Service: &admissionv1.ServiceReference{Namespace: "policy", Name: "gone"}},
		Rules: []admissionv1.RuleWithOperations{{Operations: []admissionv1.OperationType{admissionv1.OperationAll}, Rule: admissionv1.Rule{Resources: resources}}},
	}}})
}

func (c cluster) setNode(name, kubelet string, ready corev1.ConditionStatus) {
	n := c.API.Get("nodes", "", name)
	if n == nil {
		n = kubeapi.Object{"spec": kubeapi.Object{"unschedulable": false}, "status": kubeapi.Object{"nodeInfo": kubeapi.Object{}}}
	}
	status := n["status"].(kubeapi.Object)
	status["conditions"] = []any{kubeapi.Object{"type": "Ready", "status": string(ready), "message": "it says so"}}
	status["nodeInfo"].(kubeapi.Object)["kubeletVersion"] = kubelet
	c.API.Set("nodes", "", name, n)
}

func (c cluster) upgrading(o upgrade.Options) session.Workflow {
	o.Backup = scenario.BackupsIn(c.World)
	return upgrade.Workflow(o)
}

func rebooting(o reboot.Options) session.Workflow {
	o.Timeout, o.Drain.Timeout = reboot.DefaultTimeout, cordon.DefaultDrainTimeout
	return reboot.Workflow(o)
}

// eachVerb runs a test for each verb that drains w-1.
func eachVerb(t *testing.T, test func(c cluster, verb func(cordon.Patience) session.Workflow)) {
	t.Parallel()
	t.Run("upgrade", func(t *testing.T) {
		onCluster(t, true, func(c cluster) {
			test(c, func(p cordon.Patience) session.Workflow { return c.upgrading(upgrade.Options{Workloads: p}) })
		})
	})
	t.Run("reboot", func(t *testing.T) {
		onCluster(t, false, func(c cluster) {
			test(c, func(p cordon.Patience) session.Workflow {
				return rebooting(reboot.Options{Hosts: []string{"w-1", "w-2"}, Workloads: p})
			})
		})
	})
	t.Run("remove", func(t *testing.T) {
		onCluster(t, false, func(c cluster) {
			test(c, func(p cordon.Patience) session.Workflow {
				return members.Remove(members.RemoveOptions{Host: "w-1", Workloads: p})
			})
		})
	})
}

func TestAQuotaIsNamedBeforeAnyChange(t *testing.T) {
	eachVerb(t, func(c cluster, verb func(cordon.Patience) session.Workflow) {
		c.setQuota(0)
		err := c.refuses(verb(cordon.Patience{}), "ReplicaSet shop/shop", "exceeded quota: few", "--ignore-workloads")
		if !errors.As(err, new(*cordon.WorkloadsError)) {
			c.t.Errorf("%T", err)
		}
		c.wantText(c.mustRun(verb(cordon.Patience{Ignore: true}), nil), "warning: ReplicaSet shop/shop may be unable")
	})
}

func TestTheNextNodeWaitsForEvictedWorkloads(t *testing.T) {
	eachVerb(t, func(c cluster, verb func(cordon.Patience) session.Workflow) {
		c.setQuota(2) // full, which is no obstacle
		var began time.Time
		_, err := c.run(verb(cordon.Patience{}), map[string]func(){
			"w-1: drain":     func() { c.setQuota(0) },
			"w-1: workloads": func() { began = time.Now() },
			"w-2: drain":     func() { c.t.Error("the next node was drained") },
		})
		c.wantError(err, "cannot become as ready as before", "ReplicaSet shop/shop has 1 of 2 pods ready", "exceeded quota: few")
		if took := time.Since(began); took > 30*time.Second {
			c.t.Errorf("a hopeless wait took %s", took)
		}
		c.wantInService(1)

		// The cluster remembers, whichever verb comes next, even if the controller only needs time.
		c.API.Remove("resourcequotas", "shop", "few")
		_, err = c.run(members.Remove(members.RemoveOptions{Host: "w-2", Workloads: cordon.Patience{Timeout: time.Minute}}), nil)
		c.wantError(err, "evicted from w-1 are not as ready as before after 1m0s", "1 of 2 pods ready")

		c.Reconcile()
		c.mustRun(verb(cordon.Patience{}), nil)
		c.wantInService(2)
		if strings.Contains(c.API.Snapshot(), cordon.Evicted) {
			c.t.Error("the annotation is left")
		}
	})
}

func TestABudgetThatGivesWayAtTheCordonIsOnlyAWarning(t *testing.T) {
	eachVerb(t, func(c cluster, verb func(cordon.Patience) session.Workflow) {
		c.setBudget("shop", 2)
		said := c.mustRun(verb(cordon.Patience{}), map[string]func(){"w-1: drain": func() {
			time.AfterFunc(20*time.Second, func() { c.setBudget("shop", 1) })
		}})
		c.wantText(said, "warning: PodDisruptionBudget shop/guard allows no eviction now")
		c.wantInService(2)
	})
}

func TestABudgetThatHoldsIsNamed(t *testing.T) {
	eachVerb(t, func(c cluster, verb func(cordon.Patience) session.Workflow) {
		c.setBudget("shop", 2)
		_, err := c.run(verb(cordon.Patience{}), nil)
		if c.wantError(err, "w-1", "poddisruptionbudget guard"); !errors.As(err, new(*kube.DrainError)) {
			c.t.Errorf("%T", err)
		}
		c.wantInService(2)
	})
}

func TestAFailedDrainUncordonsItsWholeBatch(t *testing.T) {
	onCluster(t, true, func(c cluster) {
		c.AddTenant("db", 1) // on w-1
		c.setBudget("db", 1)
		_, err := c.run(c.upgrading(upgrade.Options{WorkersAtOnce: 2}), nil)
		c.wantError(err, "w-1", "poddisruptionbudget guard")
		c.wantInService(2)
		c.setBudget("db", 0)
		c.mustRun(c.upgrading(upgrade.Options{WorkersAtOnce: 2}), nil)
		c.wantInService(2)
	})
}

func TestRemoveKeepsAHostWhosePodsFitNowhereElse(t *testing.T) {
	onCluster(t, false, func(c cluster) {
		c.mustRun(members.Remove(members.RemoveOptions{Host: "w-2"}), nil)
		c.inventory = inventory.WithoutHost(c.inventory, "w-2")
		_, err := c.run(members.Remove(members.RemoveOptions{Host: "w-1"}), nil)
		c.wantError(err, "fits on no node: 0 nodes are available")
		c.wantInService(2)
		// A reboot gives them their node back before it waits.
		c.mustRun(rebooting(reboot.Options{Hosts: []string{"w-1"}}), nil)
		c.wantInService(2)
	})
}

func TestRemoveNamesLocalVolumes(t *testing.T) {
	onCluster(t, false, func(c cluster) {
		for _, name := range c.API.Names("pods") {
			if name, ours := strings.CutPrefix(name, "shop/"); ours {
				pod := c.API.Get("pods", "shop", name)
				pod["spec"].(kubeapi.Object)["volumes"] = []corev1.Volume{{VolumeSource: corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}}}
				c.API.Set("pods", "shop", name, pod)
			}
		}
		c.API.Set("persistentvolumeclaims", "shop", "data", corev1.PersistentVolumeClaim{Spec: corev1.PersistentVolumeClaimSpec{VolumeName: "disk"}})
		mountableOn := func(nodes ...string) {
			terms := make([]corev1.NodeSelectorTerm, len(nodes))
			for i, node := range nodes {
				terms[i].MatchFields = []corev1.NodeSelectorRequirement{{Key: "metadata.name", Operator: corev1.NodeSelectorOpIn, Values: []string{node}}}
			}
			c.API.Set("persistentvolumes", "", "disk", corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{
				NodeAffinity: &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: terms}},
			}})
		}
		mountableOn("w-1")
		_ = c.refuses(members.Remove(members.RemoveOptions{Host: "w-1"}), "no other node can mount its claim data (volume disk)")
		mountableOn("w-1", "w-2")
		c.mustRun(members.Remove(members.RemoveOptions{Host: "w-1"}), nil)
	})
}

func TestARehearsalReportsAllFindingsAtOnce(t *testing.T) {
	onCluster(t, true, func(c cluster) {
		c.Host("w-2").Units["kubelet.service"].Active = false
		c.setDeadWebhook("pods", "pods/eviction", "configmaps", "nodes")
		c.setNode("w-9", "v1.32.1", corev1.ConditionTrue)
		c.API.Set("pods", "default", "alone", corev1.Pod{Spec: corev1.PodSpec{NodeName: "w-1"}})
		_ = c.refuses(c.upgrading(upgrade.Options{}),
			"the kubelet of w-2 does not run", "--leave-out w-2", "default/alone", "w-9 (v1.32.1)", `failed calling webhook "check.example.com"`,
			"could not evict shop/", "ReplicaSet shop/shop could not replace", "could not cordon cp-1", "could not update ConfigMaps",
			"could not replace the pods of DaemonSet kube-system/kube-proxy")
	})
}

func TestWhatWouldNotStopAVerbIsOnlyAWarning(t *testing.T) {
	onCluster(t, false, func(c cluster) {
		c.setDeadWebhook("pods")
		c.setNode("w-9", clusters.WantedVersion, corev1.ConditionUnknown)
		c.wantText(c.mustRun(rebooting(reboot.Options{Hosts: []string{"lb-1"}}), nil),
			"warning: Node w-9: not ready", "warning: the webhook check.example.com", "kubectl delete validatingwebhookconfiguration policy")
	})
}

func TestARebootRepairsAStoppedKubelet(t *testing.T) {
	onCluster(t, false, func(c cluster) {
		c.Host("w-1").Units["kubelet.service"].Active = false
		_ = c.refuses(rebooting(reboot.Options{Hosts: []string{"w-2"}}), "the kubelet of w-1 does not run", "--leave-out w-1")
		_ = c.refuses(rebooting(reboot.Options{Hosts: []string{"w-1"}}), "w-1 cannot be drained") // its pods still get traffic
		c.setNode("w-1", clusters.WantedVersion, corev1.ConditionUnknown)
		c.mustRun(rebooting(reboot.Options{Hosts: []string{"w-1"}}), map[string]func(){
			"w-1: reboot": func() { c.setNode("w-1", clusters.WantedVersion, corev1.ConditionTrue) },
		})
		if c.Host("w-1").Boots() != 1 {
			c.t.Error("w-1 was not rebooted")
		}
	})
}

func TestADeadWorkerIsLeftOutAndCaughtUp(t *testing.T) {
	onCluster(t, true, func(c cluster) {
		c.Host("w-2").Down = true
		without := upgrade.Options{Without: []string{"w-2"}}
		c.setNode("w-2", "v1.32.1", corev1.ConditionUnknown)
		_ = c.refuses(c.upgrading(without), "cannot leave out w-2", "w-2 (v1.32.1)")

		c.setNode("w-2", clusters.OlderVersion, corev1.ConditionUnknown)
		c.wantText(c.mustRun(c.upgrading(without), nil), "not upgraded: w-2")
		c.wantText(c.mustRun(rebooting(reboot.Options{Hosts: []string{"w-1", "w-2"}, Without: without.Without}), nil), "not rebooted: w-2")
		if _, kubelet := c.Host("w-1").Runs(); kubelet != clusters.WantedVersion || c.Host("w-1").Boots() != 1 {
			c.t.Errorf("w-1 runs %s after %d reboots", kubelet, c.Host("w-1").Boots())
		}

		c.Host("w-2").Down = false
		c.setNode("w-2", clusters.OlderVersion, corev1.ConditionTrue)
		c.mustRun(c.upgrading(upgrade.Options{}), nil)
		if bad := scenario.NotUpgraded(c.World, c.inventory); len(bad) > 0 {
			c.t.Error(bad)
		}
	})
}

func TestAnInterruptedRebootDoesNotCostFinishedHostsTheirUpdates(t *testing.T) {
	onCluster(t, false, func(c cluster) {
		hosts := []string{"lb-2", "w-1", "w-2"}
		_, err := c.run(rebooting(reboot.Options{Hosts: hosts}), map[string]func(){
			"lb-2: reboot": func() { c.Host("lb-1").Units["keepalived.service"].Active = false },
		})
		c.wantError(err, "a balancer other than lb-2")
		c.Host("lb-1").Units["keepalived.service"].Active = true
		c.Host("w-1").Put(sim.PendingUpdates, 0o644, "linux-image-amd64\n")
		c.mustRun(rebooting(reboot.Options{Hosts: hosts, OSUpgrade: true}), nil)
		if got := []int{c.Host("lb-2").Boots(), c.Host("w-1").Boots(), c.Host("w-2").Boots()}; !slices.Equal(got, []int{1, 2, 1}) {
			c.t.Errorf("%q have rebooted %d times", hosts, got)
		}
	})
}

func TestTheHookAfterAHostFollowsItsWorkloads(t *testing.T) {
	onCluster(t, true, func(c cluster) {
		var after []string
		o := upgrade.Options{After: func(_ context.Context, host string) error { after = append(after, host); return nil }}
		_, err := c.run(c.upgrading(o), map[string]func(){"w-1: drain": func() { c.setQuota(0) }})
		c.wantError(err, "exceeded quota")
		c.setQuota(2)
		after = slices.DeleteFunc(after, func(host string) bool { return strings.HasPrefix(host, "cp-") })
		after = append(after, "again")
		c.mustRun(c.upgrading(o), nil)
		if !slices.Equal(after, []string{"again", "w-1", "w-2"}) {
			c.t.Errorf("the hook ran for %q", after)
		}
	})
}

func TestABrokenControlPlaneKeepsItsVerdict(t *testing.T) {
	onCluster(t, false, func(c cluster) {
		wantVerdict := func(want quorum.State) {
			var unhealthy *gate.UnhealthyError
			if _, err := c.run(rebooting(reboot.Options{Hosts: []string{"w-1"}}), nil); !errors.As(err, &unhealthy) || unhealthy.State != want {
				c.t.Errorf("%v, want %s", err, want)
			}
		}
		c.setNode("cp-2", clusters.WantedVersion, corev1.ConditionUnknown)
		wantVerdict(quorum.Degraded)
		c.MayLoseQuorum = true
		c.WipeData("cp-2")
		c.WipeData("cp-3")
		wantVerdict(quorum.NoQuorum)
	})
}

func TestARebootUnderATenantStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), func(w *sim.World) { w.AddTenant("shop", 2) })
	scenario.Maintaining("reboot under a tenant", c, start, rebooting(reboot.Options{Hosts: []string{"w-1"}}), func(w *sim.World) string {
		if len(w.TenantPods("shop")) != 2 || strings.Contains(w.API.Snapshot(), cordon.Evicted) {
			return "the tenant is not back, or its record is left"
		}
		return ""
	}).Everywhere(t)
}
