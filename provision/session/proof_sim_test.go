package session_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/fakeclock"
	"github.com/ha-install/ha-install/test/scenario"
	"github.com/ha-install/ha-install/test/sim"
)

// TestQuorumIsProvenAnewAfterEachChange, and before it; only what changes nothing
// takes the proof of a moment ago.
func TestQuorumIsProvenAnewAfterEachChange(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.Finished(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		ctx := w.Begin(t.Context(), nil)
		site := session.Connect(ctx, c, dirs[0], w.Dial)
		defer site.Close()
		quorum := []phase.Check{gate.Quorum(site, "test")}
		change := func(ctx context.Context) error {
			h, err := site.Host("cp-2")
			if err != nil {
				return err
			}
			_, err = h.Upload(ctx, host.File{Path: "/etc/motd", Mode: 0o644, Content: []byte(time.Now().String())})
			return err
		}
		later := func(context.Context) (bool, error) { time.Sleep(session.VerdictTTL); return true, nil }
		rows := []struct {
			name  string
			phase phase.Phase
			looks int
		}{
			{"the first one", phase.Phase{Gate: quorum}, 2}, // a leader has to be seen twice
			{"one with nothing to do", phase.Phase{Gate: quorum}, 0},
			{"one with a change", phase.Phase{Needs: quorum, Do: change, Gate: quorum}, 2},
			{"one after it", phase.Phase{Gate: quorum}, 0},
			{"a change without a gate", phase.Phase{Do: change}, 0},
			{"one after that", phase.Phase{Gate: quorum}, 1},
			{"one with nothing to do any more, a second later", phase.Phase{Done: later, Do: change, Gate: quorum}, 1},
		}
		looks := func() int {
			return len(slices.DeleteFunc(w.Trace(), func(c sim.Call) bool { return c.Name != "etcd probe" }))
		}
		var run phase.Runner
		err := site.WithLock(ctx, "apply", &run, func(ctx context.Context) error {
			for _, row := range rows {
				before := looks()
				row.phase.Name = row.name
				if err := run.Run(ctx, []phase.Stage{phase.One(row.phase)}); err != nil {
					return err
				}
				if n := looks() - before; n != row.looks {
					t.Errorf("%s: etcd was looked at %d times, want %d", row.name, n, row.looks)
				}
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
