package drill_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// leftovers lists the faults and objects that a drill has left behind, or returns "".
func leftovers(w *sim.World, c *inventory.Cluster) string {
	var left []string
	for _, ih := range c.Spec.Hosts {
		if w.Host(ih.Name).HasFault() {
			left = append(left, ih.Name+" is struck")
		}
	}
	for _, name := range slices.Concat(w.API.Names("namespaces"), w.API.Names("configmaps"), w.API.Names("deployments"), w.API.Names("pods")) {
		if strings.Contains(name, drill.DrillNamespace) {
			left = append(left, name)
		}
	}
	return strings.Join(append(left, w.Violations()...), "; ")
}

// Kubernetes does not finish deleting a namespace while an aggregated API service is down. The
// drill ends anyway, and the next one uses a new namespace.
func TestDrillEndsBeforeItsNamespace(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		react := w.API.React
		w.API.React = func(verb, resource, namespace, name string) {
			react(verb, resource, namespace, name)
			for _, name := range w.API.Names("namespaces") {
				if verb != "POST" || resource != "namespaces" || !strings.Contains(name, drill.DrillNamespace) {
					continue
				}
				name = strings.TrimPrefix(name, "/")
				o := w.API.Get("namespaces", "", name)
				o["metadata"].(kubeapi.Object)["finalizers"] = []string{"kubernetes"}
				w.API.Set("namespaces", "", name, o)
			}
		}
		for range 2 {
			told := false
			run := &phase.Runner{Events: func(e phase.Event) {
				told = told || e.Kind == phase.Notice && strings.Contains(e.Message, drill.DrillNamespace) && strings.Contains(e.Message, "is still terminating")
			}}
			if r, err := scenario.DrillAll(t.Context(), w, c, dirs[0], run, drill.Names()[0]); err != nil || r.Verdict != drill.Pass || !told {
				t.Errorf("%v: %s, told %t", err, r.Verdict, told)
			}
		}
	})
}

func TestDrillRunsEveryScenario(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		r, err := scenario.DrillAll(t.Context(), w, c, dirs[0], &phase.Runner{})
		if err != nil {
			t.Fatal(err)
		}
		if got, want := len(r.Scenarios), len(drill.Names()); got != want || r.Verdict != drill.Pass {
			t.Errorf("%d scenarios of %d, verdict %s", got, want, r.Verdict)
		}
		for _, s := range r.Scenarios {
			if s.Verdict != drill.Pass || s.Lost() != 0 || len(s.Clients) != 2 {
				t.Errorf("%s: %s %q", s.Scenario, s.Verdict, s.Reasons)
			}
			for _, cl := range s.Clients {
				if !cl.Verified || cl.Writes < 2*drill.SteadyWrites || cl.Reads == 0 || len(cl.Timeline) < 60 {
					t.Errorf("%s, %s: %d writes, %d reads, %d buckets, verified %t", s.Scenario, cl.Kind, cl.Writes, cl.Reads, len(cl.Timeline), cl.Verified)
				}
			}
			wantTakeovers(t, s)
			if l := s.Workload; l == nil || l.Requests < 100 || l.Failed != 0 || l.Scheduled == nil || l.Replaced == nil {
				t.Errorf("%s: pods: %+v", s.Scenario, l)
			}
		}
		if left := leftovers(w, c); left != "" {
			t.Error(left)
		}
	})
}

// wantTakeovers checks that other hosts took over the victim's leader roles.
func wantTakeovers(t *testing.T, s drill.Result) {
	t.Helper()
	least := map[string]string{"etcd": drill.Etcd, "master": drill.Etcd, "partition": drill.Etcd, "scheduler": drill.Scheduler, "controller-manager": drill.ControllerManager}[s.Scenario]
	found := least == ""
	for _, o := range s.Takeovers {
		found = found || o.What == least
		if o.To == "" || o.To == s.Host || o.From != s.Host || o.After <= 0 {
			t.Errorf("%s: %+v", s.Scenario, o)
		}
	}
	if !found {
		t.Errorf("%s: nobody took %s over: %+v", s.Scenario, least, s.Takeovers)
	}
}

// The installer is killed after every change to a host. The host's own unit must end the
// fault, and the next drill must find a healthy cluster.
func TestDrillKilledAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	for _, name := range []string{"etcd", "master", "partition", "balancer"} {
		t.Run(name, func(t *testing.T) {
			var points []scenario.Point
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				w.Watch(func(m sim.Moment) {
					if strings.HasPrefix(m.Name, "sh ") && scenario.NotTheLock(m.Call) {
						points = append(points, scenario.Point{Story: m.String(), State: m.Keep()})
					}
				})
				if _, err := scenario.DrillAll(t.Context(), w, c, dirs[0], &phase.Runner{}, name); err != nil {
					t.Fatal(err)
				}
			})
			struck := 0
			for _, p := range points {
				fakeclock.Run(t, func(t *testing.T) {
					w := p.State.World(t, c)
					w.Slow = true
					before := leftovers(w, c)
					if strings.Contains(before, "is struck") {
						struck++
					}
					w.Begin(t.Context(), nil)
					time.Sleep(2 * time.Second)
					if after := leftovers(w, c); strings.Contains(after, "is struck") {
						t.Errorf("%s: %s", p.Story, after)
					}
					r, err := scenario.DrillAll(t.Context(), w, c, dirs[0], &phase.Runner{}, "apiserver")
					if err != nil || r.Verdict != drill.Pass {
						t.Errorf("%s: the next drill: %s, %v, %+v", p.Story, r.Verdict, err, r.Scenarios)
					}
					if left := leftovers(w, c); left != "" {
						t.Errorf("%s: %s", p.Story, left)
					}
				})
			}
			if struck == 0 {
				t.Errorf("of %d points none was with an injection", len(points))
			}
		})
	}
}

func TestDrillIsRefusedWithoutASpareVoter(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		w.Host("cp-3").EtcdDown = true // its etcd does not run
		var struck []string
		w.Watch(func(m sim.Moment) {
			if strings.HasPrefix(m.Name, "sh ") {
				struck = append(struck, m.Name)
			}
		})
		r, err := scenario.DrillAll(t.Context(), w, c, dirs[0], &phase.Runner{})
		if err == nil || r.Verdict != drill.Fail || len(r.Scenarios) != 0 || len(struck) > 0 {
			t.Errorf("verdict %s, error %v, %d scenarios, %q", r.Verdict, err, len(r.Scenarios), struck)
		}
		if !strings.Contains(fmt.Sprint(err), "cp-3") {
			t.Errorf("it does not say what is wrong: %v", err)
		}
	})
}

func TestDrillEndsAtASafePoint(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	rows := []struct {
		name string
		hard bool // the second interrupt, too
	}{{"stopped", false}, {"interrupted", true}}
	for _, row := range rows {
		t.Run(row.name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				stop := make(chan struct{})
				seen := false
				w.Watch(func(m sim.Moment) {
					if strings.HasPrefix(m.Name, "sh ") && !seen {
						seen = true
						close(stop)
						if row.hard {
							time.AfterFunc(3*time.Second, cancel)
						}
					}
				})
				r, err := scenario.DrillAll(ctx, w, c, dirs[0], &phase.Runner{Stop: func() <-chan struct{} { return stop }}, "etcd", "scheduler")
				if err == nil || !seen || len(r.Scenarios) > 1 {
					t.Errorf("error %v, %d scenarios", err, len(r.Scenarios))
				}
				if left := leftovers(w, c); left != "" {
					t.Error(left)
				}
			})
		})
	}
}

func TestAReportFollowsEachScenario(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		ctx, kill := context.WithCancel(w.Begin(t.Context(), nil))
		defer kill()
		s := session.Connect(ctx, c, dirs[0], w.Dial)
		defer s.Close()
		var left drill.Report
		o := drill.Options{Thresholds: drill.Defaults(), Rate: 4, Measured: func(r drill.Report) { left = r; kill() }}
		o.Scenarios, _ = drill.Select([]string{"etcd", "scheduler"})
		if _, err := drill.Run(ctx, s, o, &phase.Runner{}); err == nil || len(left.Scenarios) != 1 || left.Verdict == drill.Pass {
			t.Errorf("%v; the report has %d scenarios, and says %s", err, len(left.Scenarios), left.Verdict)
		}
	})
}
