package simulated

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// looking answers a look as a host over SSH does, and lists the commands that such a host would get.
type looking struct {
	host.Host
	hangs string // the program that never ends

	mu       sync.Mutex
	known    look.Questions
	commands []string
}

func (l *looking) ask(what string, covered func(*look.Questions) bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !covered(&l.known) {
		l.commands = append(l.commands, what)
	}
}

func (l *looking) Look(ctx context.Context, q *look.Questions) {
	if slices.ContainsFunc(q.Queries, func(argv []string) bool { return argv[0] == l.hangs }) {
		<-ctx.Done()
		return
	}
	l.ask("look", func(known *look.Questions) bool {
		known.Queries = slices.Concat(known.Queries, q.Queries, q.Last)
		known.Paths, known.Files = slices.Concat(known.Paths, q.Paths, q.Files), slices.Concat(known.Files, q.Files)
		known.Holder = known.Holder || q.Holder
		return false
	})
}

func (l *looking) Query(ctx context.Context, argv ...string) ([]byte, error) {
	if argv[0] == l.hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	l.ask(host.Brief(argv), func(known *look.Questions) bool {
		return phase.Reuses(ctx) && slices.ContainsFunc(known.Queries, func(q []string) bool { return slices.Equal(q, argv) })
	})
	return l.Host.Query(ctx, argv...)
}

func (l *looking) ReadFile(ctx context.Context, file string) ([]byte, error) {
	l.ask("read "+file, func(known *look.Questions) bool { return phase.Reuses(ctx) && slices.Contains(known.Files, file) })
	return l.Host.ReadFile(ctx, file)
}

func (l *looking) Stat(ctx context.Context, paths ...string) (map[string]host.FileInfo, error) {
	for _, p := range paths {
		l.ask("stat "+p, func(known *look.Questions) bool { return phase.Reuses(ctx) && slices.Contains(known.Paths, p) })
	}
	return l.Host.Stat(ctx, paths...)
}

func (l *looking) Holder(ctx context.Context) (*host.BusyError, error) {
	l.ask("holder", func(known *look.Questions) bool { return phase.Reuses(ctx) && known.Holder })
	return l.Host.Holder(ctx)
}

// collectLooking has the program hang on w-1.
func collectLooking(t *testing.T, w *sim.World, c *inventory.Cluster, hangs string) (status.Status, map[string]*looking) {
	hosts := map[string]*looking{}
	for _, ih := range c.Spec.Hosts {
		hosts[ih.Name] = &looking{}
	}
	hosts["w-1"].hangs = hangs
	ctx := w.Begin(t.Context(), nil)
	s := session.ConnectAsync(ctx, c, "", func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (_ host.Host, err error) {
		hosts[ih.Name].Host, err = w.Dial(ctx, c, ih, dir)
		return hosts[ih.Name], err
	})
	defer s.Close()
	return status.Collect(ctx, s), hosts
}

func TestAWorkerGetsOneCommand(t *testing.T) {
	t.Parallel()
	fakeclock.Run(t, func(t *testing.T) {
		c := clusters.Prod()
		w := scenario.NewWorld(t, c)
		scenario.MustApply(t, w, c, scenario.BaseDirs(t)[0])
		st, hosts := collectLooking(t, w, c, "")
		if st.State != quorum.Pass {
			t.Fatalf("%s: %q", st.State, st.Problems)
		}
		// Beside its two looks, a master reads three files for etcd's client, which waits for no look. It also runs
		// kubeadm if a manifest may have been edited, and simulated files have no times that would rule that out.
		for name, want := range map[string]int{"w-1": 1, "lb-1": 2, "cp-2": 6} {
			if got := hosts[name].commands; len(got) != want {
				t.Errorf("%s got %d commands, want %d: %q", name, len(got), want, got)
			}
		}

		st, _ = collectLooking(t, w, c, "systemctl")
		h := st.Hosts[slices.IndexFunc(st.Hosts, func(h facts.Host) bool { return h.Name == "w-1" })]
		if st.State != quorum.Degraded || h.SSH != facts.OK || h.Clock == nil || len(h.Disks) == 0 || !slices.Contains(h.Unchecked, "its units: no answer in time") {
			t.Errorf("a systemd that hangs must fail only its own checks: %s, %+v", st.State, h)
		}
	})
}
