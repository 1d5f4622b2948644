package history_test

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/history"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func historyOf(t *testing.T, w *sim.World, c *inventory.Cluster, down ...string) []history.Operation {
	t.Helper()
	s := session.Connect(w.Begin(context.Background(), nil), c, "", func(ctx context.Context, c *inventory.Cluster, h inventory.Host, dir string) (host.Host, error) {
		if slices.Contains(down, h.Name) {
			return nil, &host.UnreachableError{Host: h.Name, Err: context.DeadlineExceeded}
		}
		return w.Dial(ctx, c, h, dir)
	})
	defer s.Close()
	s.SetReadOnly()
	all, err := history.List(context.Background(), s)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestListShowsFinishedAndInterruptedOperations(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		if all := historyOf(t, w, c); len(all) != 0 {
			t.Errorf("bare hosts list %v", all)
		}
		dies := sim.Cut{Host: "cp-1", Name: "systemctl daemon-reload", Nth: 1, When: sim.After, Fault: sim.Dies}
		if _, err := scenario.ApplyAll(context.Background(), w, c, dirs[0], &dies, nil); err == nil {
			t.Fatal("the killed run succeeded")
		}
		w.Host("cp-2").StepFails = controlplane.StepStart + "-1"
		if _, err := scenario.ApplyAll(context.Background(), w, c, dirs[0], nil, nil); err == nil {
			t.Fatal("the run with a failing step succeeded")
		}
		scenario.MustApply(t, w, c, dirs[0])
		for _, down := range [][]string{nil, {"cp-1"}, {"cp-2", "cp-3"}} {
			all := historyOf(t, w, c, down...)
			var got []string
			for _, p := range all {
				got = append(got, string(p.Result))
			}
			if diff := cmp.Diff([]string{"done", "failed", "broke off"}, got); diff != "" {
				t.Fatalf("without %q (-want +got):\n%s", down, diff)
			}
			if all[0].Changed == 0 || all[0].Command != "apply" || all[0].Cluster != "prod" || len(all[0].Phases) != 0 || len(all[0].On) != 3-len(down) {
				t.Errorf("the last one: %+v", all[0])
			}
			if all[1].ExitCode != 1 || !slices.Equal(all[1].Phases, []string{"cp-2: join"}) || !strings.Contains(all[1].Error, "it broke") {
				t.Errorf("the one that failed: %+v", all[1])
			}
			if len(all[2].Phases) == 0 {
				t.Errorf("the one that died: %+v", all[2])
			}
		}
	})
}

func TestShowHasAllEventsAndNoSecrets(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		var events []phase.Event
		if _, err := scenario.ApplyAll(context.Background(), w, c, dirs[0], nil, func(e phase.Event) { events = append(events, e) }); err != nil {
			t.Fatal(err)
		}
		id := historyOf(t, w, c)[0].ID
		s := session.Connect(w.Begin(context.Background(), nil), c, "", w.Dial)
		defer s.Close()
		p, err := history.Show(context.Background(), s, id)
		if err != nil {
			t.Fatal(err)
		}
		want, got := map[string]int{}, map[string]int{}
		for _, e := range events {
			if e.Kind == phase.Started || e.Kind == phase.Finished || e.Kind == phase.Notice || e.Kind == phase.Output {
				want[string(e.Kind)+" "+e.Host+" "+e.Phase]++
			}
		}
		for i, e := range p.Entries {
			if e.N != i+1 {
				t.Fatalf("entry %d has the number %d", i, e.N)
			}
			if e.Kind == phase.Started || e.Kind == phase.Finished || e.Kind == phase.Notice || e.Kind == phase.Output {
				got[string(e.Kind)+" "+e.Host+" "+e.Phase]++
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("the journal differs from the events (-events +journal):\n%s", diff)
		}
		text, err := json.Marshal(p)
		if err != nil {
			t.Fatal(err)
		}
		for _, secret := range secretsIn(w, c) {
			if bytes.Contains(text, []byte(secret)) {
				t.Errorf("the journal holds a secret, %.12s...", secret)
			}
		}
		if _, err := history.Show(context.Background(), s, "20200101t000000z-aaaaaa"); err == nil || !strings.Contains(err.Error(), history.ErrNoOperation.Error()) {
			t.Errorf("unknown operation: %v", err)
		}
		if _, err := history.Show(context.Background(), s, "../lock/holder"); err == nil {
			t.Error("accepted an ID that leaves the journal directory")
		}
	})
}

// secretsIn returns the long lines of every key and secret on the masters.
func secretsIn(w *sim.World, c *inventory.Cluster) []string {
	var found []string
	for _, ih := range c.ControlPlanes() {
		for p, f := range w.Host(ih.Name).Files {
			if f.Mode.Perm() != 0o600 || !strings.HasPrefix(p, "/etc/kubernetes/") {
				continue
			}
			for line := range strings.Lines(string(f.Content)) {
				if line = strings.TrimSpace(line); len(line) > 40 && !strings.HasPrefix(line, "-----") {
					found = append(found, line)
				}
			}
		}
	}
	return found
}
