package session_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/scenario"
)

// TestWhoComesSecondAsksOneHost and is told by whom the cluster is held; the others
// are not even connected to.
func TestWhoComesSecondAsksOneHost(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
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
	err := operator(ctx, w, c, dirs[0], "anna@one", func(e phase.Event) {
		if asked || e.Phase != "claim" {
			return
		}
		asked = true
		site, err := session.ConnectToChange(ctx, c, dirs[1], counted)
		var locked *session.LockedError
		if site != nil || !errors.As(err, &locked) || locked.Holder.Operator != "anna@one" || locked.Host != "cp-1" {
			t.Errorf("site %v, error %v", site, err)
		}
	})
	if err != nil || !asked {
		t.Fatalf("asked: %v, error %v", asked, err)
	}
	if !slices.Equal(dialled, []string{"cp-1"}) {
		t.Errorf("dialled %q", dialled)
	}
	site, err := session.ConnectToChange(ctx, c, dirs[1], counted)
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()
	if err := site.RequireAll(); err != nil || len(dialled) != 1+len(c.Spec.Hosts) {
		t.Errorf("dialled %q, error %v", dialled, err)
	}
}

// TestADeadFirstMasterKeepsNobodyWaiting: the others are connected to while its dial
// goes on.
func TestADeadFirstMasterKeepsNobodyWaiting(t *testing.T) {
	t.Parallel()
	c, base := clusters.Prod(), scenario.BaseDirs(t)[0]
	w := scenario.NewWorld(t, c)
	ctx := w.Begin(context.Background(), nil)
	var others sync.WaitGroup
	others.Add(len(c.Spec.Hosts) - 1)
	gone := errors.New("no route to host")
	site, err := session.ConnectToChange(ctx, c, base, func(ctx context.Context, c *inventory.Cluster, h inventory.Host, base string) (host.Host, error) {
		if h.Name == "cp-1" {
			others.Wait() // for ever, were they dialled after it
			return nil, gone
		}
		defer others.Done()
		return w.Dial(ctx, c, h, base)
	})
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()
	if down := site.Down(); len(down) != 1 || !errors.Is(down["cp-1"], gone) {
		t.Errorf("down: %v", down)
	}
}

// TestALateRefusalWaitsForNobody: a first master that is slow to greet has the others
// dialled meanwhile; what it says then ends their dials.
func TestALateRefusalWaitsForNobody(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	w := scenario.NewWorld(t, c)
	ctx := w.Begin(context.Background(), nil)
	asked := false
	err := operator(ctx, w, c, dirs[0], "anna@one", func(e phase.Event) {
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
			<-ctx.Done() // for ever, were it not cancelled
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
