package apply_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// On the fake clock only waiting counts, as on hosts that each have their own processors.
func TestTwoHundredHostsTakeAtMostThriceAsLongAsTen(t *testing.T) {
	t.Parallel()
	few, many := durations(t, 10), durations(t, 200)
	for _, what := range []string{"preflight", "joining", "status", "no changes"} {
		ratio := many[what].Seconds() / few[what].Seconds()
		if t.Logf("%s: %s, %s, ratio %.1f", what, few[what], many[what], ratio); !(ratio <= 3) {
			t.Errorf("%s takes too long for many hosts", what)
		}
	}
}

func durations(t *testing.T, hosts int) map[string]time.Duration {
	c, dir := scenario.OfSize(clusters.Prod(), hosts), scenario.BaseDirs(t)[0]
	start, took := scenario.InstalledState(t, clusters.Prod(), c), map[string]time.Duration{}
	fakeclock.Run(t, func(t *testing.T) {
		w, c := start.World(t, c), scenario.WithoutCA(c)
		w.Latency = 20 * time.Millisecond
		timed := func(what string, run func()) {
			began := time.Now()
			run()
			took[what] = time.Since(began)
		}
		timed("preflight", func() {
			s := session.Connect(t.Context(), c, dir, w.Dial)
			defer s.Close()
			if err := node.PreflightReport(t.Context(), s, nil).Err(); err != nil {
				t.Fatal(err)
			}
		})
		timed("joining", func() { scenario.MustApply(t, w, c, dir) })
		timed("status", func() {
			s := session.ConnectAsync(t.Context(), c, dir, w.Dial)
			defer s.Close()
			if st := status.Collect(t.Context(), s); st.State != quorum.Pass {
				t.Fatal(st.State, st.Problems)
			}
		})
		timed("no changes", func() { scenario.MustApply(t, w, c, dir) })
	})
	return took
}

func is[E error](err error) bool { return errors.As(err, new(E)) }

// elevenWorkers returns a running cluster with w-1, and an inventory that adds ten workers.
func elevenWorkers(t *testing.T) (*sim.State, *inventory.Cluster, string) {
	c := scenario.OfSize(clusters.Prod(), len(clusters.Prod().Spec.Hosts)+10)
	return scenario.InstalledState(t, clusters.Prod(), c), scenario.WithoutCA(c), scenario.BaseDirs(t)[0]
}

func belongsElsewhere(h *sim.Host) {
	h.Files[layout.MarkerFile] = sim.File{Mode: 0o644, Content: []byte(`{"cluster":"other"}`)}
}

func TestOneBadWorkerIsNamedAndTheOthersJoin(t *testing.T) {
	t.Parallel()
	start, c, dir := elevenWorkers(t)
	for _, row := range []struct {
		story, bad string
		damage     func(*sim.World)
		kind       func(error) bool
	}{
		{"a new one is off", "n-004", func(w *sim.World) { w.Destroy("n-004") }, is[*host.UnreachableError]},
		{"a running one is off", "w-1", func(w *sim.World) { w.Destroy("w-1") }, is[*host.UnreachableError]},
		{"it fails preflight", "n-004", func(w *sim.World) { belongsElsewhere(w.Host("n-004")) }, is[*preflight.Failure]},
		{"its disk rejects writes", "n-004", func(w *sim.World) { w.Host("n-004").ReadOnly = true }, func(error) bool { return true }},
		{"its join fails", "n-004", func(w *sim.World) { w.Host("n-004").StepFails = "kubeadm-join-1" }, is[*kubehost.StepError]},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			row.damage(w)
			_, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, nil)
			if err == nil || !strings.HasPrefix(err.Error(), "left out "+row.bad+"\n") || !row.kind(err) {
				t.Errorf("%s: %v", row.story, err)
			}
			if wrong := scenario.NotJoined(w, inventory.WithoutHost(c, row.bad)); wrong != "" {
				t.Errorf("%s: %s", row.story, wrong)
			}
		})
	}
}

func TestFailuresThatMaySpreadStopTheRun(t *testing.T) {
	t.Parallel()
	start, c, dir := elevenWorkers(t)
	for _, row := range []struct {
		story  string
		damage func(*sim.World)
		cut    *sim.Cut
	}{
		{"two of eleven workers are off", func(w *sim.World) { w.Destroy("n-004"); w.Destroy("n-005") }, nil},
		{"one is off, and another fails preflight", func(w *sim.World) { w.Destroy("n-004"); belongsElsewhere(w.Host("n-005")) }, nil},
		{"a balancer is off", func(w *sim.World) { w.Destroy("lb-2") }, nil},
		{"a change to a running worker fails", func(w *sim.World) { delete(w.Host("w-1").Files, templates.SysctlPath) },
			&sim.Cut{Host: "w-1", Name: "systemctl daemon-reload", Nth: 1, Fault: sim.Fails}},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			row.damage(w)
			_, err := scenario.ApplyAll(t.Context(), w, c, dir, row.cut, nil)
			if err == nil || strings.Contains(err.Error(), "left out") || slices.Contains(w.API.Names("nodes"), "/n-001") {
				t.Errorf("%s: error %v, Nodes %q", row.story, err, w.API.Names("nodes"))
			}
		})
	}
}

func TestAWorkerThatThePlanLeftOutIsNotChanged(t *testing.T) {
	t.Parallel()
	start, c, dir := elevenWorkers(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		belongsElsewhere(w.Host("n-004"))
		plan, err := scenario.PlanOf(t.Context(), t, w, c, dir)
		if err != nil || !slices.Equal(plan.LeftOut, []string{"n-004"}) || !is[*preflight.Failure](plan.RequireNoneLeftOut()) {
			t.Fatalf("error %v, left out %q", err, plan.LeftOut)
		}
		w.Wipe(c, "n-004")
		s := session.Connect(w.Begin(t.Context(), nil), c, dir, w.Dial)
		defer s.Close()
		err = apply.Workflow(apply.Options{}).Run(t.Context(), s, &plan, &phase.Runner{})
		if err == nil || !strings.HasPrefix(err.Error(), "left out n-004") || len(w.Host("n-004").Images) > 0 {
			t.Errorf("error %v, images %q", err, w.Host("n-004").Images)
		}
		scenario.MustApply(t, w, c, dir)
		if wrong := scenario.NotJoined(w, c); wrong != "" {
			t.Error(wrong)
		}
	})
}
