package simulated

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// Only a phase that changes nothing may reuse a recent verdict.
func TestQuorumIsProbedAroundEachChange(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		ctx := w.Begin(t.Context(), nil)
		s := session.Connect(ctx, c, dirs[0], w.Dial)
		defer s.Close()
		checks := []phase.Check{gate.Quorum(s, "test")}
		change := func(ctx context.Context) error {
			h, err := s.Host("cp-2")
			if err != nil {
				return err
			}
			_, err = h.Upload(ctx, host.File{Path: "/etc/motd", Mode: 0o644, Content: []byte(time.Now().String())})
			return err
		}
		later := func(context.Context) (bool, error) { time.Sleep(time.Second); return true, nil } // a verdict lasts as long
		rows := []struct {
			name   string
			phase  phase.Phase
			probes int
		}{
			{"first gate", phase.Phase{Gate: checks}, 2}, // a leader has to be seen twice
			{"gate without a change", phase.Phase{Gate: checks}, 0},
			{"gated change", phase.Phase{Needs: checks, Do: change, Gate: checks}, 2},
			{"gate after a gated change", phase.Phase{Gate: checks}, 0},
			{"a change without a gate", phase.Phase{Do: change}, 0},
			{"gate after an ungated change", phase.Phase{Gate: checks}, 1},
			{"phase already done, verdict expired", phase.Phase{Done: later, Do: change, Gate: checks}, 1},
		}
		probes := func() int {
			return len(slices.DeleteFunc(w.Trace(), func(c sim.Call) bool { return c.Name != "etcd probe" }))
		}
		var run phase.Runner
		err := s.WithLock(ctx, "apply", &run, func(ctx context.Context) error {
			for _, row := range rows {
				before := probes()
				row.phase.Name = row.name
				if err := run.Run(ctx, []phase.Stage{phase.One(row.phase)}); err != nil {
					return err
				}
				if n := probes() - before; n != row.probes {
					t.Errorf("%s: etcd was probed %d times, want %d", row.name, n, row.probes)
				}
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
