package simulated

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestSlowHostDoesNotDelayOthers(t *testing.T) {
	const ms = time.Millisecond
	all := func(d time.Duration, but map[string]time.Duration) map[string]time.Duration {
		after := map[string]time.Duration{}
		for _, name := range []string{"lb-1", "lb-2", "cp-1", "cp-2", "cp-3", "w-1"} {
			after[name] = d
		}
		for name, d := range but {
			if after[name] = d; d < 0 {
				delete(after, name)
			}
		}
		return after
	}
	for _, row := range []struct {
		name   string
		after  map[string]time.Duration
		waited time.Duration // for cp-2
		up     bool
		greet  []string
	}{
		{"all connect quickly: no extra wait", all(50*ms, nil), 50 * ms, true, nil},
		{
			"one is down, the others are quick: short wait",
			all(50*ms, map[string]time.Duration{"cp-2": -1}), timing.MinConnectWait, false, nil,
		},
		{"two are down", all(50*ms, map[string]time.Duration{"cp-2": -1, "cp-1": -1}), timing.MinConnectWait, false, nil},
		{"one is slow but connects in time", all(50*ms, map[string]time.Duration{"cp-2": 1200 * ms}), 1200 * ms, true, nil},
		{
			"all are slow: the last one has three times as long",
			all(600*ms, map[string]time.Duration{"cp-2": 1700 * ms}), 1700 * ms, true, nil,
		},
		{"all are slow, one is down", all(600*ms, map[string]time.Duration{"cp-2": -1}), 1800 * ms, false, nil},
		{"most are down: longest wait", map[string]time.Duration{"lb-1": 50 * ms}, timing.MaxConnectWait, false, nil},
		{"all are down", nil, timing.MaxConnectWait, false, nil},
		{
			"one is slow but sent its banner: wait for it",
			all(50*ms, map[string]time.Duration{"cp-2": 2200 * ms}), 2200 * ms, true,
			[]string{"cp-2"},
		},
		{
			"one sends its banner and hangs", all(50*ms, map[string]time.Duration{"cp-2": -1}),
			timing.MaxConnectWait, false, []string{"cp-2"},
		},
		{
			"another host's banner does not extend the wait",
			all(50*ms, map[string]time.Duration{"cp-2": -1, "w-1": 2 * time.Second}),
			timing.MinConnectWait, false, []string{"w-1"},
		},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clusters.Prod()
				w := scenario.NewWorld(t, c)
				ctx, cancel := context.WithCancel(t.Context())
				began := time.Now()
				s := session.ConnectAsync(ctx, c, "", scenario.SlowDial(w, row.after, row.greet...))
				if took := time.Since(began); took != 0 {
					t.Errorf("ConnectAsync blocked for %s", took)
				}
				s.RoundStart() // as status does
				h, err := s.Host("cp-2")
				if took := time.Since(began); took != row.waited || (h != nil) != row.up || (err == nil) != row.up {
					t.Errorf("waited %s, want %s; %v, %v", took, row.waited, h, err)
				}
				var unreachable *host.UnreachableError
				if !row.up && (!errors.As(err, &unreachable) || !strings.Contains(err.Error(), "no SSH connection within ")) {
					t.Errorf("error %v", err)
				}
				began = time.Now()
				if _, again := s.Host("cp-2"); time.Since(began) != 0 || (again == nil) != row.up {
					t.Errorf("asked again: waited %s, %v", time.Since(began), again)
				}
				cancel()
				synctest.Wait()
				s.Close()
			})
		})
	}
}

func TestRedialFindsHostsThatCameBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clusters.Prod()
		w := scenario.NewWorld(t, c)
		ctx, cancel := context.WithCancel(t.Context())
		var back atomic.Bool
		var dials atomic.Int32
		s := session.ConnectAsync(ctx, c, "", func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
			dials.Add(1)
			if ih.Name == "cp-2" && !back.Load() {
				return nil, errors.New("cp-2: no route to host")
			}
			return w.Dial(ctx, c, ih, dir)
		})
		if _, err := s.Host("cp-2"); err == nil || !strings.Contains(err.Error(), "no route") {
			t.Errorf("error %v", err)
		}
		s.Redial(ctx)
		synctest.Wait()
		if n := dials.Load(); n != 7 {
			t.Errorf("%d dials, want 7: hosts that are connected are left alone", n)
		}
		back.Store(true)
		s.Redial(ctx)
		synctest.Wait()
		h, err := s.Host("cp-2")
		if err != nil {
			t.Fatal(err)
		}
		var refused *host.ReadOnlyError
		if _, err := h.Run(ctx, host.Command{Argv: []string{"rm", "-rf", "/"}}); !errors.As(err, &refused) {
			t.Errorf("a host that came back can be changed: %v", err)
		}
		cancel()
		s.Close()
	})
}
