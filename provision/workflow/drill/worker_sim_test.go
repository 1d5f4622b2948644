package drill_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// nodeController plays what Kubernetes does to the drill's pods on w-1.
type nodeController struct {
	w                 *sim.World
	grace, toleration time.Duration
	failed, repaired  atomic.Pointer[time.Time]
}

func (c *nodeController) reconcile() {
	var down time.Duration
	if at := c.failed.Load(); at != nil {
		down = time.Since(*at)
	}
	back := c.repaired.Load() != nil && time.Since(*c.repaired.Load()) >= 3*time.Second
	ready := down < c.grace || back
	for _, name := range c.w.API.Names("statefulsets") {
		namespace, _, _ := strings.Cut(name, "/")
		c.setPod(namespace, "probe-stateful", "stateful", "w-1", ready)
		if down >= c.grace+c.toleration {
			c.setPod(namespace, "probe-moved", "moved", "w-2", true)
		}
		c.w.API.Set("endpointslices", namespace, "moved", discoveryv1.EndpointSlice{
			ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{discoveryv1.LabelServiceName: "moved"}},
			Endpoints:  []discoveryv1.Endpoint{{NodeName: new("w-1"), Conditions: discoveryv1.EndpointConditions{Ready: &ready}}},
		})
	}
}

// setPod needs a name that the simulator's own controllers leave alone.
func (c *nodeController) setPod(namespace, name, app, node string, ready bool) {
	status := map[bool]corev1.ConditionStatus{true: corev1.ConditionTrue, false: corev1.ConditionFalse}[ready]
	c.w.API.Set("pods", namespace, name, corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"app": app}}, Spec: corev1.PodSpec{NodeName: node},
		Status: corev1.PodStatus{PodIP: "10.244.9.9", Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: status}}},
	})
}

func (c *nodeController) run(t *testing.T) {
	for phase.Pause(t.Context(), 500*time.Millisecond) {
		switch hit := c.w.Host("w-1").HasFault(); {
		case hit:
			c.failed.CompareAndSwap(nil, new(time.Now()))
		case c.failed.Load() != nil:
			c.repaired.CompareAndSwap(nil, new(time.Now()))
		}
		c.reconcile()
	}
}

func TestTheDrillOfAWorker(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	c = scenario.WithoutHosts(scenario.FiveMasters(c), []string{"cp-4", "cp-5"}) // it has a second worker
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		controller := &nodeController{w: w, grace: 10 * time.Second, toleration: 10 * time.Second}
		go controller.run(t)
		r, err := scenario.DrillAll(t.Context(), w, c, dirs[0], &phase.Runner{}, "worker")
		if err != nil || r.Verdict != drill.Pass || r.Scenarios[0].Host != "w-1" {
			t.Fatalf("error %v, %+v", err, r.Scenarios)
		}
		near := func(what string, got *units.Seconds, want time.Duration) {
			if got.Duration() < want || got.Duration() > want+3*time.Second {
				t.Errorf("%s after %s, want %s", what, got, want)
			}
		}
		seen := r.Scenarios[0].Workload.Worker
		near("the Service dropped the worker", seen.LeftService, 10*time.Second)
		near("the Deployment's pod ran", seen.Deployment, 20*time.Second)
		near("the StatefulSet's pod ran", seen.StatefulSet, 23*time.Second)
		if left := leftovers(w, c); left != "" || len(w.API.Names("statefulsets")) > 0 {
			t.Errorf("%s; StatefulSets %q", left, w.API.Names("statefulsets"))
		}
	})
}

func TestAPodThatStaysOnADeadWorkerFailsTheDrill(t *testing.T) {
	seen := &drill.Workload{Scheduled: new(units.Seconds(0)), Replaced: new(units.Seconds(0))}
	seen.Worker = &drill.WorkerLoss{LeftService: new(units.Seconds(time.Minute))}
	r := drill.Defaults().Judge(drill.Result{Workload: seen})
	if r.Verdict != drill.Fail || len(r.Reasons) != 1 || !strings.Contains(r.Reasons[0], "toleration") {
		t.Errorf("%s: %q", r.Verdict, r.Reasons)
	}
}
