package rotate_test

import (
	"context"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/workflow/rotate"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/casets"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestRotationRefusesNodesThatTheInventoryLacks(t *testing.T) {
	t.Parallel()
	for o, start := range map[rotate.Options]*sim.State{begin(t): installed(t), finish: begun(t)} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, cluster)
			w.API.Set("nodes", "", "w-9", w.API.Get("nodes", "", "w-1"))
			wantRefused(t, w, o, "Nodes that the inventory lacks: w-9 (198.51.100.31)")
			wantRefused(t, w, o, "kubectl delete node w-9")
		})
	}
}

// leftBehind is a cluster whose CAs were replaced while w-1 was neither listed nor a Node that we saw.
func leftBehind(t *testing.T) *sim.State {
	first, without := begin(t), scenario.WithoutCA(clusters.Prod())
	without.Spec.Hosts = append(without.Balancers(), without.ControlPlanes()...)
	return scenario.ModifiedState(t, clusters.Prod(), func(w *sim.World) {
		worker := w.API.Get("nodes", "", "w-1")
		w.API.Remove("nodes", "", "w-1")
		w.MayRotateCA = true
		for _, o := range []rotate.Options{first, finish} {
			if _, _, err := scenario.RunWorkflow(context.Background(), w, without, rotate.Workflow(o), nil); err != nil {
				t.Fatal(err)
			}
		}
		w.API.Set("nodes", "", "w-1", worker)
	})
}

// notBack says what of w-1 does not belong to the new CA, or returns "".
func notBack(w *sim.World) (wrong string) {
	sets, _ := casets.Pair()
	leaves, trust := chains(w.Host("w-1"))
	if string(w.Host("w-1").Files[node.ClusterCAFile].Content) != string(sets[1].CAPEM()) {
		return "w-1 trusts the old CA"
	}
	for _, file := range []string{certs.KubeletClient, certs.KubeletServer} {
		if !verifies(leaves[file], trust[node.ClusterCAFile]) || !verifies(leaves[file], trust[kubehost.KubeletConf]) {
			wrong += file + " is not by the CA that w-1 trusts; "
		}
	}
	for file := range w.Host("w-1").Files {
		if strings.HasPrefix(file, "/etc/kubernetes.ha-install-") {
			return "w-1 was cleaned, which ends its pods"
		}
	}
	return wrong
}

func TestApplyBringsBackAWorkerThatARotationLeftBehind(t *testing.T) {
	t.Parallel()
	start, dir := leftBehind(t), scenario.BaseDirs(t)[0]
	forget := func(w *sim.World) {
		for _, ih := range cluster.ControlPlanes() {
			for file := range w.Host(ih.Name).Files {
				if strings.HasPrefix(file, layout.PreUpgradeRoot) {
					delete(w.Host(ih.Name).Files, file)
				}
			}
		}
	}
	unmark := func(w *sim.World) { delete(w.Host("w-1").Files, layout.MarkerFile) }
	elsewhere := func(w *sim.World) {
		h := w.Host("w-1")
		h.Put(kubehost.KubeletConf, 0o600, strings.ReplaceAll(string(h.Files[kubehost.KubeletConf].Content), "198.51.100.100", "198.51.100.200"))
	}
	for name, row := range map[string]struct {
		history func(*sim.World)
		back    bool
	}{
		"as it was left":                        {func(*sim.World) {}, true},
		"the masters no longer have the old CA": {forget, true},
		"it had joined by hand":                 {unmark, true},
		"nothing ties it to the cluster":        {func(w *sim.World) { forget(w); unmark(w) }, false},
		"it has joined another cluster since":   {elsewhere, false},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, cluster)
				row.history(w)
				if !row.back {
					before := w.Snapshot(nil)
					if _, err := scenario.ApplyChanges(t.Context(), w, cluster, dir); err == nil || !strings.Contains(err.Error(), "another CA") || w.Snapshot(nil) != before {
						t.Errorf("want a refusal, got %v", err)
					}
					return
				}
				wantRefused(t, w, rotate.Options{}, "w-1 missed an earlier rotation")
				w.MayRotateCA = true
				if changed, err := scenario.ApplyChanges(t.Context(), w, cluster, dir); err != nil || notBack(w) != "" {
					t.Fatalf("apply changed %q, %v; %s", changed, err, notBack(w))
				}
				if changed, err := scenario.ApplyChanges(t.Context(), w, cluster, dir); err != nil || len(changed) > 0 {
					t.Errorf("the next apply changed %q, %v", changed, err)
				}
			})
		})
	}
}

func TestBringingBackAWorkerStoppedAnywhere(t *testing.T) {
	t.Parallel()
	dir := scenario.BaseDirs(t)[0]
	scenario.Workflow{
		Name: "apply with a worker that was left behind", Cluster: cluster, Start: leftBehind(t), Wrong: notBack,
		About: func(c sim.Call) bool { return c.Host == "w-1" && scenario.NotTheLock(c) },
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			w.MayRotateCA = true
			_, err := scenario.ApplyAll(ctx, w, cluster, dir, cut, nil)
			return err
		},
	}.Everywhere(t)
}
