package simulated

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// A balancer still lists a former master. status reports it and apply removes it.
func TestFault29AStaleBackendIsNamed(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, scenario.FiveMasters(c))
		scenario.MustApply(t, w, c, dirs[0])
		lb := w.Host("lb-2")
		stale := lb.Files[templates.HAProxyConfigPath]
		stale.Content = []byte(strings.Replace(string(stale.Content), "server cp-1 ", "server cp-4 198.51.100.40:6443\n    server cp-1 ", 1))
		lb.Files[templates.HAProxyConfigPath] = stale
		problems := func() string {
			sess := session.ConnectAsync(w.Begin(t.Context(), nil), c, "", w.Dial)
			defer sess.Close()
			return strings.Join(status.Collect(t.Context(), sess).Problems, "\n")
		}
		if said := problems(); !strings.HasPrefix(said, "lb-2: backend cp-4 is not a master in the inventory, and is DOWN for ") || strings.Contains(said, "\n") {
			t.Errorf("problems:\n%s", said)
		}
		scenario.MustApply(t, w, scenario.WithoutCA(c), dirs[1])
		if said := problems(); said != "" {
			t.Errorf("after apply:\n%s", said)
		}
	})
}

// A login that takes a second must not be reported as SSH being down.
func TestASlowLoginIsNoFault(t *testing.T) {
	t.Parallel()
	fakeclock.Run(t, func(t *testing.T) {
		c := clusters.Prod()
		w := scenario.NewWorld(t, c)
		scenario.MustApply(t, w, c, scenario.BaseDirs(t)[0])
		ctx, cancel := context.WithCancel(w.Begin(context.Background(), nil))
		defer cancel()
		after := map[string]time.Duration{"cp-1": 100 * time.Millisecond}
		for _, name := range []string{"lb-1", "lb-2", "cp-2", "cp-3", "w-1"} {
			after[name] = 1100 * time.Millisecond
		}
		sess := session.ConnectAsync(ctx, c, "", scenario.SlowDial(w, after))
		defer sess.Close()
		st := status.Collect(ctx, sess)
		for _, m := range st.Quorum.Members {
			if m.Via != "" || m.Why != "" {
				t.Errorf("%s is seen through %q: %s", m.Name, m.Via, m.Why)
			}
		}
		if st.State != quorum.Pass {
			t.Errorf("%s: %v", st.State, st.Problems)
		}
	})
}

// sluggish is a host that needs its delay for each file, or for each tunnel.
type sluggish struct {
	host.Host
	files, tunnels time.Duration
}

func (s sluggish) ReadFile(ctx context.Context, path string) ([]byte, error) {
	if !phase.Pause(ctx, s.files) {
		return nil, ctx.Err()
	}
	return s.Host.ReadFile(ctx, path)
}

func (s sluggish) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if !phase.Pause(ctx, s.tunnels) {
		return nil, ctx.Err()
	}
	return s.Host.DialContext(ctx, network, address)
}

// Each request has a limit of its own, and the user's timeout must raise them all.
func TestALongerTimeoutWaitsForSlowHosts(t *testing.T) {
	t.Parallel()
	fakeclock.Run(t, func(t *testing.T) {
		c := clusters.Prod()
		w := scenario.NewWorld(t, c)
		scenario.MustApply(t, w, c, scenario.BaseDirs(t)[0])
		collect := func(slow sluggish, timeout time.Duration) status.Status {
			ctx, cancel := context.WithCancel(w.Begin(context.Background(), nil))
			defer cancel()
			sess := session.ConnectWithin(ctx, c, "", func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
				h, err := w.Dial(ctx, c, ih, dir)
				return sluggish{h, slow.files, slow.tunnels}, err
			}, timeout)
			defer sess.Close()
			return status.Collect(ctx, sess)
		}
		for _, slow := range []sluggish{{files: 3 * time.Second}, {tunnels: 3 * time.Second}, {files: 7 * time.Second, tunnels: 7 * time.Second}} {
			if st := collect(slow, 0); st.State == quorum.Pass || !slices.ContainsFunc(st.Causes, func(c status.Cause) bool { return c.Kind == "unchecked" }) {
				t.Errorf("%+v, at the default timeout: %s, and no advice to raise it: %+v", slow, st.State, st.Causes)
			}
			if st := collect(slow, 3*time.Minute); st.State != quorum.Pass {
				t.Errorf("%+v: %s: %v %v", slow, st.State, st.Problems, st.Quorum.Reasons)
			}
		}
		for timeout, advice := range map[time.Duration]string{0: "30s", 30 * time.Second: "1m0s", 2 * time.Minute: "4m0s"} {
			st, want := collect(sluggish{files: time.Hour}, timeout), "ha-install status --timeout "+advice+" INVENTORY"
			if !slices.ContainsFunc(st.Causes, func(c status.Cause) bool { return c.Command == want }) {
				t.Errorf("after a timeout of %s, no cause advises %q: %+v", timeout, want, st.Causes)
			}
		}
	})
}

// Busy hosts must raise no alarm, and must not delay the news of a real fault.
func TestLateAnswersAloneGetASecondRound(t *testing.T) {
	t.Parallel()
	fakeclock.Run(t, func(t *testing.T) {
		c := clusters.Prod()
		w := scenario.NewWorld(t, c)
		scenario.MustApply(t, w, c, scenario.BaseDirs(t)[0])
		for _, row := range []struct {
			name   string
			slow   sluggish
			dead   string
			want   quorum.State
			rounds int
		}{
			{name: "idle hosts", want: quorum.Pass, rounds: 1},
			{name: "slow files", slow: sluggish{files: 2 * time.Second}, want: quorum.Pass, rounds: 2},
			{name: "files that never come", slow: sluggish{files: time.Hour}, want: quorum.Unknown, rounds: 2},
			{name: "a dead worker beside busy hosts", slow: sluggish{files: time.Hour}, dead: "w-1", want: quorum.Unknown, rounds: 1},
		} {
			ctx, cancel := context.WithCancel(w.Begin(t.Context(), nil))
			sess := session.ConnectAsync(ctx, c, "", func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
				if ih.Name == row.dead {
					return nil, &host.UnreachableError{Host: ih.Name, Address: ih.Address, Err: context.DeadlineExceeded}
				}
				h, err := w.Dial(ctx, c, ih, dir)
				return sluggish{h, row.slow.files, row.slow.tunnels}, err
			})
			rounds := 1
			st := status.CollectPatiently(ctx, sess, func(time.Duration) { rounds++ })
			if st.State != row.want || rounds != row.rounds {
				t.Errorf("%s: %s after %d rounds, want %s after %d: %q %+v", row.name, st.State, rounds, row.want, row.rounds, st.Problems, st.Causes)
			}
			sess.Close()
			cancel()
		}
	})
}

// mute is a host that takes connections and answers nothing.
type mute struct {
	host.Host
	closed <-chan struct{}
}

func (m mute) Query(ctx context.Context, _ ...string) ([]byte, error) { return nil, m.silence(ctx) }

func (m mute) ReadFile(ctx context.Context, _ string) ([]byte, error) { return nil, m.silence(ctx) }

func (m mute) Holder(ctx context.Context) (*host.BusyError, error) { return nil, m.silence(ctx) }

func (m mute) DialContext(ctx context.Context, _, _ string) (net.Conn, error) {
	return nil, m.silence(ctx)
}

func (m mute) silence(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return fmt.Errorf("%s: %w", m.Name(), ctx.Err())
	case <-m.closed:
		return fmt.Errorf("%s: %w", m.Name(), net.ErrClosed)
	}
}

func TestStatusAnswersInTime(t *testing.T) {
	t.Parallel()
	const promise = 5 * time.Second
	never := func(ctx context.Context, name string) (host.Host, error) {
		<-ctx.Done()
		return nil, fmt.Errorf("%s: %w", name, ctx.Err())
	}
	fakeclock.Run(t, func(t *testing.T) {
		c := clusters.Prod()
		w := scenario.NewWorld(t, c)
		scenario.MustApply(t, w, c, scenario.BaseDirs(t)[0])
		for _, row := range []struct {
			name        string
			off, silent []string
			state       quorum.State
		}{
			{"all are healthy", nil, nil, quorum.Pass},
			{"a master is off", []string{"cp-2"}, nil, quorum.Degraded},
			{"a master hangs", nil, []string{"cp-2"}, quorum.Degraded},
			{"one is off, one hangs: their votes are heard through others", []string{"cp-1"}, []string{"cp-3", "lb-1"}, quorum.Degraded},
			{"everything hangs", nil, []string{"lb-1", "lb-2", "cp-1", "cp-2", "cp-3", "w-1"}, quorum.Unknown},
		} {
			ctx, cancel := context.WithCancel(w.Begin(context.Background(), nil))
			closed := ctx.Done()
			began := time.Now()
			sess := session.ConnectAsync(ctx, c, "", func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
				if slices.Contains(row.off, ih.Name) {
					return never(ctx, ih.Name)
				}
				h, err := w.Dial(ctx, c, ih, dir)
				if slices.Contains(row.silent, ih.Name) {
					h = mute{h, closed}
				}
				return h, err
			})
			st := status.Collect(ctx, sess)
			if took := time.Since(began); took > promise || st.State != row.state {
				t.Errorf("%s: %s after %s; want %s within %s", row.name, st.State, took, row.state, promise)
			}
			cancel()
			sess.Close()
		}
	})
}
