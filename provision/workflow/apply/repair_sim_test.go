package apply_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const roleKey = "node-role.kubernetes.io/control-plane"

func editNode(w *sim.World, name string, edit func(meta, spec kubeapi.Object)) {
	n := w.API.Get("nodes", "", name)
	edit(n["metadata"].(kubeapi.Object), n["spec"].(kubeapi.Object))
	w.API.Set("nodes", "", name, n)
}

// notRepaired says what a Node lacks, or returns "".
func notRepaired(w *sim.World) string {
	c := clusters.Prod()
	wrong := scenario.NotJoined(w, c)
	for _, ih := range c.Nodes() {
		n := w.API.Get("nodes", "", ih.Name)
		meta, _ := n["metadata"].(kubeapi.Object)
		spec, _ := n["spec"].(kubeapi.Object)
		master := strings.HasPrefix(ih.Name, "cp-")
		if strings.Contains(fmt.Sprint(meta["labels"]), roleKey) != master || strings.Contains(fmt.Sprint(spec["taints"]), roleKey) != master || spec["unschedulable"] == true {
			wrong += fmt.Sprintf("; %s has the labels %v and %v", ih.Name, meta["labels"], spec)
		}
		if w.Host(ih.Name).Bridge != meta["uid"] {
			wrong += "; " + ih.Name + " has the bridge of a former Node"
		}
	}
	return wrong
}

func TestApplyRepairsNodes(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	for name, row := range map[string]struct {
		damage func(*sim.World)
		want   []string
	}{
		"a deleted master": {func(w *sim.World) { w.API.Remove("nodes", "", "cp-2") }, []string{"cp-2: repair-network", "cp-2: repair-node"}},
		"a deleted worker": {func(w *sim.World) { w.API.Remove("nodes", "", "w-1") }, []string{"w-1: repair-network", "w-1: repair-node"}},
		"a master without role and taint": {func(w *sim.World) {
			editNode(w, "cp-1", func(meta, spec kubeapi.Object) { delete(meta, "labels"); delete(spec, "taints") })
		}, []string{"cp-1: repair-node"}},
		"a master without its taint": {func(w *sim.World) {
			editNode(w, "cp-3", func(_, spec kubeapi.Object) { delete(spec, "taints") })
		}, []string{"cp-3: repair-node"}},
		"a worker that registered again": {func(w *sim.World) { w.Host("w-1").Bridge = "a former Node" }, []string{"w-1: repair-network"}},
		"an abandoned remove": {func(w *sim.World) {
			editNode(w, "w-1", func(meta, spec kubeapi.Object) {
				meta["annotations"].(kubeapi.Object)[kube.CordonedBy], spec["unschedulable"] = "remove", true
			})
		}, []string{"w-1: repair-node"}},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				row.damage(w)
				plan, err := scenario.PlanOf(t.Context(), t, w, c, dirs[0])
				if planned := scenario.InState(plan, phase.ToChange); err != nil || slices.ContainsFunc(row.want, func(id string) bool { return !slices.Contains(planned, id) }) {
					t.Errorf("the plan has %q, %v", planned, err)
				}
				began := time.Now()
				changed, err := scenario.ApplyChanges(t.Context(), w, c, dirs[0])
				changed = slices.DeleteFunc(changed, func(id string) bool { return id == "data-path" })
				if err != nil || !slices.Equal(changed, row.want) || time.Since(began) > 30*time.Second {
					t.Fatalf("changed %q in %s, %v", changed, time.Since(began), err)
				}
				if bad := append(w.Violations(), notRepaired(w)); strings.Join(bad, "") != "" {
					t.Errorf("%q", bad)
				}
				if plan, err = scenario.PlanOf(t.Context(), t, w, c, dirs[0]); err != nil || !plan.NoChanges() || strings.Contains(fmt.Sprint(plan.Steps), "repair-") {
					t.Errorf("the next plan: %v, %v", plan.Steps, err)
				}
			})
		})
	}
}

func TestRepairOfDeletedNodesStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	f := scenario.Applying("apply after Nodes were deleted", c, scenario.ModifiedState(t, c, func(w *sim.World) {
		w.API.Remove("nodes", "", "cp-2")
		w.API.Remove("nodes", "", "w-1")
	}), scenario.BaseDirs(t))
	f.Wrong, f.About = notRepaired, scenario.NotTheLock
	f.Everywhere(t)
}
