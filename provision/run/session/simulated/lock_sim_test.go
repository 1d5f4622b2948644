package simulated

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/casets"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// applyAs runs apply in a world where others may run at the same time.
func applyAs(ctx context.Context, w *sim.World, c *inventory.Cluster, dir, name string, events func(phase.Event)) error {
	s := session.Connect(ctx, c, dir, w.Dial)
	defer s.Close()
	s.Operation = session.Operation{Command: "ha-install apply prod.yaml", Operator: name}
	return apply.Workflow(apply.Options{}).Run(ctx, s, nil, &phase.Runner{Events: events})
}

// Two operators apply to bare hosts, each with a different CA set. One creates the cluster,
// and the other learns who holds the lock.
func TestOneOfTwoSimultaneousAppliesWins(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		ctx := w.Begin(context.Background(), nil)
		var errs [2]error
		var both sync.WaitGroup
		for i, name := range []string{"anna@one", "bert@two"} {
			both.Go(func() { errs[i] = applyAs(ctx, w, c, dirs[i], name, nil) })
		}
		both.Wait()
		winner := 0
		if errs[0] != nil {
			winner = 1
		}
		var locked *session.LockedError
		if errs[winner] != nil || !errors.As(errs[1-winner], &locked) {
			t.Fatalf("errors %v and %v", errs[0], errs[1])
		}
		if want := []string{"anna@one", "bert@two"}[winner]; !strings.Contains(locked.Error(), want) || locked.Holder.Operator != want || locked.Host != "cp-1" {
			t.Errorf("the refusal is %q", locked)
		}
		sets, err := casets.Pair()
		if err != nil {
			t.Fatal(err)
		}
		for _, ih := range c.ControlPlanes() {
			if scenario.FingerprintOn(w.Host(ih.Name)) != sets[winner].Fingerprint() {
				t.Errorf("%s does not have the winner's CA set", ih.Name)
			}
		}
		if bad := append(w.Violations(), w.Lost()...); len(bad) > 0 {
			t.Errorf("%q", bad)
		}
	})
}

// A run that wakes up after a takeover must change no host, etcd member or API object.
func TestFrozenOperatorIsFencedAfterTakeover(t *testing.T) {
	t.Parallel()
	for _, at := range []string{"claim", "init", "join", "network"} {
		t.Run("frozen in "+at, func(t *testing.T) {
			t.Parallel()
			c, dirs := clusters.Prod(), scenario.BaseDirs(t)
			fakeclock.Without(t) // it waits inside an event
			w := scenario.NewWorld(t, c)
			ctx := w.Begin(context.Background(), nil)
			asleep, wake := make(chan struct{}), make(chan struct{})
			var once sync.Once
			first := make(chan error)
			go func() {
				first <- applyAs(ctx, w, c, dirs[0], "anna@one", func(e phase.Event) {
					if e.Phase == at && e.Kind == phase.Started {
						once.Do(func() { close(asleep); <-wake })
					}
				})
			}()
			<-asleep
			w.Freeze()
			if err := applyAs(ctx, w, scenario.WithoutCA(c), dirs[1], "bert@two", nil); err != nil {
				t.Fatalf("second operator: %v", err)
			}
			before, votes := w.Snapshot(nil), strings.Join(w.Votes(), ",")
			close(wake)
			w.Wake()
			err := <-first
			var fenced *host.FencedError
			if !errors.As(err, &fenced) || fenced.By.Operator != "bert@two" {
				t.Errorf("frozen operator: %v", err)
			}
			if after := w.Snapshot(nil); after != before || strings.Join(w.Votes(), ",") != votes {
				t.Error("the frozen operator changed something")
			}
			if bad := append(w.Violations(), w.Lost()...); len(bad) > 0 {
				t.Errorf("%q", bad)
			}
		})
	}
}
