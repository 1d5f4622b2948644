package simulated

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// drained drains cp-2 on the first balancer.
func drained(t *testing.T, w *sim.World, c *inventory.Cluster) {
	t.Helper()
	ih, _ := c.HostByName("lb-1")
	h, err := w.Dial(t.Context(), c, ih, "")
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if err := balancer.APIServerBackend.Drain(t.Context(), h, "cp-2", timing.DrainExpiry); err != nil {
		t.Fatal(err)
	}
}

func TestApplyReadmitsDrainedMasters(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		drained(t, w, c)
		unharden(w, "cp-1") // hardening it needs a second drain
		tally, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dirs[1], nil, nil)
		if err != nil || tally.Changed != 3 { // readmit, harden, readmit
			t.Errorf("%d phases changed something, error %v", tally.Changed, err)
		}
		if out := append(w.Drained(), w.Violations()...); len(out) > 0 {
			t.Errorf("%q", out)
		}
	})
}

func TestStatusSaysWhatIsDrained(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		drained(t, w, c)
		problems := func() string {
			s := session.ConnectAsync(w.Begin(context.Background(), nil), c, "", w.Dial)
			defer s.Close()
			return strings.Join(status.Collect(context.Background(), s).Problems, "\n")
		}
		if said := problems(); !strings.Contains(said, "lb-1: backend cp-2 is DRAINED") || strings.Contains(said, "lb-2") {
			t.Errorf("problems:\n%s", said)
		}
		time.Sleep(timing.DrainExpiry)
		if said := problems(); said != "" {
			t.Errorf("after %s:\n%s", timing.DrainExpiry, said)
		}
	})
}

func TestNoDrainWhileAnotherMasterIsDown(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		delete(w.Host("cp-2").Files, "/etc/kubernetes/manifests/kube-apiserver.yaml")
		s := session.Connect(w.Begin(t.Context(), nil), c, "", w.Dial)
		defer s.Close()
		cp1, _ := c.HostByName("cp-1")
		err := balancer.DrainToStop(t.Context(), s, cp1)
		if err == nil || !strings.Contains(err.Error(), "on lb-1, cp-2 is DOWN") || !strings.Contains(err.Error(), "run: ha-install status") {
			t.Errorf("error %v", err)
		}
		if out := w.Drained(); len(out) > 0 {
			t.Errorf("drained: %q", out)
		}
	})
}

func TestLeadershipMovesAndTheMasterDrains(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		s := session.Connect(w.Begin(t.Context(), nil), c, "", w.Dial)
		defer s.Close()
		leader := leaderOf(t, s)
		ih, _ := c.HostByName(leader)
		if err := controlplane.MoveLeadershipFrom(t.Context(), s, ih); err != nil {
			t.Fatal(err)
		}
		if err := balancer.DrainToStop(t.Context(), s, ih); err != nil {
			t.Fatal(err)
		}
		if now := leaderOf(t, s); now == leader || now == "" {
			t.Errorf("%s was drained, %q leads now", leader, now)
		}
		if out := w.Drained(); !slices.Equal(out, []string{"lb-1 " + leader, "lb-2 " + leader}) {
			t.Errorf("drained: %q", out)
		}
		if err := balancer.Enable(t.Context(), s, ih); err != nil || len(w.Drained()) > 0 {
			t.Errorf("%v, drained: %q", err, w.Drained())
		}
		for _, name := range []string{"lb-1", "lb-2"} {
			view, err := balancer.APIServerBackend.ReadState(t.Context(), s.On(name))
			if server, _ := view.Server(leader); err != nil || server.State != haproxy.Up {
				t.Errorf("%s: %v, %+v", name, err, server)
			}
		}
	})
}

// All API servers pause while leadership moves, and resume afterwards. If one is late, all
// are paused again. A host that is unreachable or always late does not block the move.
func TestNoAPIServerWritesWhileEtcdHasNoLeader(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		slow := 0 // number of lines that reach cp-2 late
		moveLeadership := func(exposed int) {
			t.Helper()
			s := session.Connect(w.Begin(t.Context(), nil), c, "", w.Dial)
			defer s.Close()
			leader := leaderOf(t, s)
			ih, _ := c.HostByName(leader)
			before := w.UnpausedTransfers
			if err := controlplane.MoveLeadershipFrom(t.Context(), s, ih); err != nil {
				t.Fatal(err)
			}
			if now := leaderOf(t, s); now == leader || w.UnpausedTransfers-before != exposed {
				t.Errorf("leadership moved from %s to %s; writes were at risk %d times, want %d", leader, now, w.UnpausedTransfers-before, exposed)
			}
			if held := w.Held(); len(held) > 0 && slow == 0 {
				t.Errorf("still paused: %q", held)
			}
		}
		moveLeadership(0)
		w.Talk("controlplane/pause_api_server.sh", func(h *sim.Host, args []string, in io.Reader, out io.Writer) error {
			if h == w.Host("cp-2") {
				in = lateReader{in, &slow}
			}
			return h.Hold(args[1], in, out)
		})
		slow = 1
		moveLeadership(0)
		slow = 100
		moveLeadership(1)
		time.Sleep(time.Minute) // cp-2 reads the delayed lines
		w.Talk("controlplane/pause_api_server.sh", func(h *sim.Host, args []string, in io.Reader, out io.Writer) error {
			if h == w.Host("cp-2") {
				return errors.New("it does not answer")
			}
			return h.Hold(args[1], in, out)
		})
		moveLeadership(1)
	})
}

// lateReader delays a number of reads beyond the pause's timeout.
type lateReader struct {
	io.Reader
	times *int
}

func (l lateReader) Read(p []byte) (int, error) {
	n, err := l.Reader.Read(p)
	if *l.times > 0 && err == nil {
		*l.times--
		time.Sleep(timing.PauseAckTimeout + timing.MaxAPIPause)
	}
	return n, err
}

func leaderOf(t *testing.T, s *session.Session) string {
	t.Helper()
	report := status.Collect(t.Context(), s)
	return report.Quorum.LeaderName
}
