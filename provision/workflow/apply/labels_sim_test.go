package apply_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func typedNode(t *testing.T, w *sim.World, name string) (n corev1.Node) {
	t.Helper()
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(w.API.Get("nodes", "", name), &n); err != nil {
		t.Fatal(err)
	}
	return n
}

func TestDroppedLabelsAndTaintsLeaveAndOthersStay(t *testing.T) {
	t.Parallel()
	labeled, dir := scenario.LabeledCluster(t), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, labeled, labeled)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, labeled)
		n := typedNode(t, w, "w-1")
		delete(n.Annotations, kube.OwnLabels) // as an earlier release left it
		delete(n.Annotations, kube.OwnTaints)
		n.Labels["theirs"], n.Spec.Taints = "1", append(n.Spec.Taints, corev1.Taint{Key: "theirs", Effect: "PreferNoSchedule"})
		w.API.Set("nodes", "", "w-1", n)
		if plan, err := scenario.PlanOf(t.Context(), t, w, scenario.WithoutCA(labeled), dir); err != nil || strings.Contains(fmt.Sprintf("%+v", plan), "site=east") {
			t.Fatalf("error %v, plan %+v", err, plan)
		}
		if ids, err := scenario.ApplyChanges(t.Context(), w, scenario.WithoutCA(labeled), dir); err != nil || len(ids) > 0 {
			t.Fatalf("the first apply changed %q, error %v", ids, err)
		}

		plain := scenario.WithoutCA(clusters.Prod())
		plan, err := scenario.PlanOf(t.Context(), t, w, plain, dir)
		if text := fmt.Sprintf("%+v", plan); err != nil || !strings.Contains(text, "label site=east is removed, taint dedicated=x:NoSchedule is removed") {
			t.Errorf("error %v, plan %s", err, text)
		}
		scenario.MustApply(t, w, plain, dir)
		n = typedNode(t, w, "w-1")
		if got := fmt.Sprint(n.Labels, len(n.Spec.Taints), n.Spec.Taints[0].Key, n.Annotations[kube.OwnLabels]); got != "map[theirs:1] 1theirs" {
			t.Errorf("w-1 has %s", got)
		}
		if taints := typedNode(t, w, "cp-1").Spec.Taints; len(taints) != 1 || taints[0].Key != "node-role.kubernetes.io/control-plane" {
			t.Errorf("cp-1 has the taints %v", taints)
		}
		if ids, err := scenario.ApplyChanges(t.Context(), w, plain, dir); err != nil || len(ids) > 0 {
			t.Errorf("another apply changed %q, error %v", ids, err)
		}
	})
}

// That is what happens when a host vanishes from the file of spec.hostsFrom.
func TestAHostThatLeavesTheListIsNeverRemoved(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	for _, gone := range []string{"w-1", "cp-3"} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			_, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(inventory.WithoutHost(c, gone)), dir, nil, nil)
			if refused := err != nil; refused != (gone == "cp-3") {
				t.Errorf("without %s: %v", gone, err)
			}
			if !slices.ContainsFunc(w.API.Names("nodes"), func(name string) bool { return strings.HasSuffix(name, gone) }) || !w.Host(gone).Units["kubelet.service"].Active {
				t.Errorf("%s has left the cluster", gone)
			}
		})
	}
}
