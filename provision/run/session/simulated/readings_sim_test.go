package simulated

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestAnApprovedPlanIsCheckedAndRunFromOneReading(t *testing.T) {
	t.Parallel()
	fakeclock.Run(t, func(t *testing.T) {
		c := clusters.Prod()
		w := scenario.NewWorld(t, c)
		ctx := w.Begin(t.Context(), nil)
		s := session.Connect(ctx, c, "", w.Dial)
		defer func() { _ = s.Close() }()
		var asked atomic.Int32
		step := phase.Phase{Name: "step", Do: func(context.Context) error { return nil }, Done: func(ctx context.Context) (bool, error) {
			return phase.AskOnce(ctx, "question", func() (bool, error) { asked.Add(1); return true, nil })
		}}
		verb := session.Workflow{Verb: "etcd alarms disarm", Open: func(_ context.Context, s *session.Session) (session.Job, error) {
			stages, end := phase.LookAhead([]phase.Stage{phase.One(phase.Announce("first", "first", nil)), phase.One(step)}, s, time.Minute)
			s.Defer(end)
			return session.Job{Stages: func() []phase.Stage { return stages }}, nil
		}}
		plan, err := verb.Plan(ctx, s, nil)
		if err == nil {
			err = verb.Run(ctx, s, &plan, &phase.Runner{})
		}
		if err != nil || asked.Load() != 2 {
			t.Errorf("asked %d times, want once for the plan and once under the lock; error %v", asked.Load(), err)
		}
	})
}

func TestFarLoginsOverlap(t *testing.T) {
	t.Parallel()
	const roundTrip = 100 * time.Millisecond
	fakeclock.Run(t, func(t *testing.T) {
		c := clusters.Prod()
		w, began := scenario.NewWorld(t, c), time.Now()
		s, err := session.ConnectToChange(w.Begin(t.Context(), nil), c, "", func(ctx context.Context, c *inventory.Cluster, h inventory.Host, base string) (host.Host, error) {
			phase.Pause(ctx, 2*roundTrip)
			host.Greeted(ctx)
			phase.Pause(ctx, 10*roundTrip)
			return w.Dial(ctx, c, h, base)
		})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = s.Close() }()
		if trips := int(time.Since(began) / roundTrip); trips != 14 {
			t.Errorf("%d round trips, want one banner and one login", trips)
		}
	})
}
