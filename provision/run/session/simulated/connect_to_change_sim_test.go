package simulated

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// A second operator learns who holds the lock from the first master, and dials no other host.
func TestHeldLockIsReportedAfterOneDial(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		ctx := w.Begin(context.Background(), nil)
		var mu sync.Mutex
		var dialled []string
		counted := func(ctx context.Context, c *inventory.Cluster, h inventory.Host, base string) (host.Host, error) {
			mu.Lock()
			dialled = append(dialled, h.Name)
			mu.Unlock()
			host.Greeted(ctx)
			return w.Dial(ctx, c, h, base)
		}
		asked := false
		err := applyAs(ctx, w, c, dirs[0], "anna@one", func(e phase.Event) {
			if asked || e.Phase != "claim" {
				return
			}
			asked = true
			s, err := session.ConnectToChange(ctx, c, dirs[1], counted)
			var locked *session.LockedError
			if s != nil || !errors.As(err, &locked) || locked.Holder.Operator != "anna@one" || locked.Host != "cp-1" {
				t.Errorf("session %v, error %v", s, err)
			}
		})
		if err != nil || !asked {
			t.Fatalf("asked: %v, error %v", asked, err)
		}
		if !slices.Equal(dialled, []string{"cp-1"}) {
			t.Errorf("dialled %q", dialled)
		}
		s, err := session.ConnectToChange(ctx, c, dirs[1], counted)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if err := s.RequireAll(); err != nil || len(dialled) != 1+len(c.Spec.Hosts) {
			t.Errorf("dialled %q, error %v", dialled, err)
		}
	})
}

func TestDeadFirstMasterDoesNotDelayOtherDials(t *testing.T) {
	t.Parallel()
	c, base := clusters.Prod(), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		ctx := w.Begin(context.Background(), nil)
		var others sync.WaitGroup
		others.Add(len(c.Spec.Hosts) - 1)
		gone := errors.New("no route to host")
		s, err := session.ConnectToChange(ctx, c, base, func(ctx context.Context, c *inventory.Cluster, h inventory.Host, base string) (host.Host, error) {
			if h.Name == "cp-1" {
				others.Wait() // deadlocks if the others wait for this dial
				return nil, gone
			}
			defer others.Done()
			return w.Dial(ctx, c, h, base)
		})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if down := s.Down(); len(down) != 1 || !errors.Is(down["cp-1"], gone) {
			t.Errorf("down: %v", down)
		}
	})
}

// The other dials start while the first master is slow. Its report of a held lock cancels them.
func TestLateLockReportCancelsOtherDials(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Without(t) // it waits inside an event
	w := scenario.NewWorld(t, c)
	ctx := w.Begin(context.Background(), nil)
	asked := false
	err := applyAs(ctx, w, c, dirs[0], "anna@one", func(e phase.Event) {
		if asked || e.Phase != "claim" {
			return
		}
		asked = true
		var others sync.WaitGroup
		others.Add(len(c.Spec.Hosts) - 1)
		_, err := session.ConnectToChange(ctx, c, dirs[1], func(ctx context.Context, c *inventory.Cluster, h inventory.Host, base string) (host.Host, error) {
			if h.Name == "cp-1" {
				others.Wait()
				return w.Dial(ctx, c, h, base)
			}
			others.Done()
			<-ctx.Done() // hangs unless the dial is cancelled
			return nil, ctx.Err()
		})
		var locked *session.LockedError
		if !errors.As(err, &locked) || locked.Host != "cp-1" {
			t.Errorf("error %v", err)
		}
	})
	if err != nil || !asked {
		t.Fatalf("asked: %v, error %v", asked, err)
	}
}
