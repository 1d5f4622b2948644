package simulated

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/etcdops"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// A balancer that is slow to use a master again must hold up the next one.
func TestEveryTurnWaitsForAnExternalBalancer(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.BalancedOnMasters(clusters.Prod()), scenario.BaseDirs(t)
	c.Spec.LoadBalancer, c.Spec.Endpoint.Port = inventory.LoadBalancer{Mode: inventory.BalancerExternal}, 6443
	start := scenario.BuildState(t, c, func(t *testing.T, w *sim.World) {
		w.Outside = &sim.Outside{}
		scenario.MustApply(t, w, c, dirs[0])
	})
	for name, what := range map[string]session.Workflow{"renew": renew.Workflow(renew.Options{All: true}), "defragment": etcdops.Defragment(true)} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			w.Slow, w.Outside = true, &sim.Outside{}
			ctx := w.Begin(t.Context(), nil)
			s := session.Connect(ctx, scenario.WithoutCA(c), "", w.Dial)
			defer s.Close()
			var begun []string
			err := what.Run(ctx, s, nil, &phase.Runner{Events: func(e phase.Event) {
				if e.Phase == name && e.Kind == phase.Started {
					begun = append(begun, e.Host)
				}
				if _, allowed := e.Data["decision"]; allowed && e.Phase == name {
					w.Outside.Without = e.Host
				}
			}})
			if _, is := errors.AsType[*endpoint.BalancerError](err); !is || len(begun) != 1 {
				t.Errorf("%s began on %q, error %v", name, begun, err)
			}
		})
	}
}

func TestAStrayManifestIsRefusedBeforeAnyMasterStops(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.ModifiedState(t, c, func(w *sim.World) {
		h := w.Host("cp-2")
		h.Files[layout.APIServerManifest+".bak"] = h.Files[layout.APIServerManifest]
	})
	for _, what := range []session.Workflow{renew.Workflow(renew.Options{All: true}), reboot.Workflow(reboot.Options{Hosts: []string{"cp-2"}, Timeout: time.Minute})} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			_, _, err := scenario.RunWorkflow(t.Context(), w, scenario.WithoutCA(c), what, nil)
			if conflict, is := errors.AsType[*failure.ConflictError](err); !is || !strings.Contains(conflict.What, "cp-2") || !strings.Contains(conflict.Run, layout.APIServerManifest+".bak") {
				t.Errorf("%s: %v", what.Verb, err)
			}
			for _, call := range w.Trace() {
				if strings.HasPrefix(call.Name, "step column-") || strings.HasPrefix(call.Name, "step reboot") {
					t.Errorf("%s: %s: %s", what.Verb, call.Host, call.Name)
				}
			}
			_, err = scenario.PlanBy(t.Context(), t, w, scenario.WithoutCA(c), "", func(ctx context.Context, s *session.Session) (session.Plan, error) {
				return what.Plan(ctx, s, nil)
			})
			if err == nil || !strings.Contains(err.Error(), ".bak") {
				t.Errorf("the plan of %s: %v", what.Verb, err)
			}
		})
	}
}

// Admission rejects mirror pods, as a pod webhook without endpoints does.
func TestNoVerbNeedsMirrorPods(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, scenario.AtOlderVersion(c), c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		for _, ih := range c.ControlPlanes() {
			w.Host(ih.Name).NoMirrorPods = true
			for _, component := range inventory.StaticPods {
				w.API.Remove("pods", "kube-system", component+"-"+ih.Name)
			}
		}
		if _, err := scenario.RenewAll(t.Context(), w, scenario.WithoutCA(scenario.AtOlderVersion(c)), renew.Options{All: true}, nil); err != nil {
			t.Fatal(err)
		}
		if _, err := scenario.UpgradeAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil); err != nil {
			t.Fatal(err)
		}
		scenario.MustApply(t, w, scenario.WithoutCA(c), dirs[0])
		if w.API.Get("pods", "kube-system", "etcd-cp-1") != nil {
			t.Error("a mirror pod came back")
		}
	})
}

// A new master lacks a file that the API server needs, for example.
func TestAJoinEndsAtACrashLoop(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	four := scenario.FourMasters(c)
	start := scenario.InstalledState(t, c, four)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, four)
		w.Slow = true
		w.Host("cp-4").Rejects = map[string]string{"kube-apiserver": ""}
		w.Host("cp-4").Says("kube-apiserver", "Error: unknown flag: --x")
		var began time.Time
		_, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(four), dirs[0], nil, func(e phase.Event) {
			if e.Kind == phase.Started && e.Phase == "join" {
				began = e.Time
			}
		})
		if took := time.Since(began); err == nil || !strings.Contains(err.Error(), "unknown flag: --x") || took > time.Minute {
			t.Errorf("after %s: %v", took, err)
		}
		w.Host("cp-4").Rejects = nil
		scenario.MustApply(t, w, scenario.WithoutCA(four), dirs[0])
	})
}
