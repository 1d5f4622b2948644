package provision_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// repairTrip is the distance at which round trips are counted.
const repairTrip = 300 * time.Millisecond

// timedRepair is one run of a repair on the fake clock.
type timedRepair struct {
	w        *sim.World
	noQuorum atomic.Bool
	inVain   atomic.Int32 // connections to an API server without quorum
	began    time.Time
	steps    []string
}

// hangingAPI gives a master without quorum an API server that takes connections, as a real one does.
type hangingAPI struct {
	host.Host
	own string
	of  *timedRepair
}

func (h hangingAPI) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := h.Host.DialContext(ctx, network, address)
	if h.of.noQuorum.Load() && address == h.own && err != nil {
		client, server := net.Pipe()
		go h.of.ignore(server)
		return client, nil
	}
	return conn, err
}

// ignore counts a client that sends anything, and lets it wait.
func (r *timedRepair) ignore(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	if n, _ := io.Copy(io.Discard, conn); n > 0 { // it ends when the client gives up
		r.inVain.Add(1)
	}
}

func (r *timedRepair) dial(ctx context.Context, c *inventory.Cluster, ih inventory.Host, dir string) (host.Host, error) {
	h, err := r.w.Dial(ctx, c, ih, dir)
	if err != nil {
		return nil, err
	}
	return hangingAPI{h, net.JoinHostPort(ih.IP().String(), "6443"), r}, nil
}

func (r *timedRepair) event(e phase.Event) {
	if e.Kind == phase.Started && e.Phase == "stop" {
		r.noQuorum.Store(false)
	}
	if e.Kind == phase.Started && (len(r.steps) == 0 || !strings.HasPrefix(r.steps[len(r.steps)-1], e.Phase+" ")) {
		r.steps = append(r.steps, fmt.Sprintf("%s %.1f", e.Phase, time.Since(r.began).Seconds()))
	}
}

func (r *timedRepair) run(ctx context.Context, c *inventory.Cluster, dir string, w session.Workflow) error {
	ctx = r.w.Begin(ctx, nil)
	s := session.Connect(ctx, c, dir, r.dial)
	defer func() { _ = s.Close() }()
	return w.Run(ctx, s, nil, &phase.Runner{Events: r.event})
}

// repair is a fault and its verb, with the most that it may take.
type repair struct {
	name   string
	damage func(*timedRepair)
	run    func(context.Context, *timedRepair) error
	near   time.Duration // without any distance
	trips  int           // in a row
}

func repairs(c *inventory.Cluster, dir, backup string) []repair {
	own := scenario.WithoutCA(c)
	replace := func(lost, with string) func(context.Context, *timedRepair) error {
		return func(ctx context.Context, r *timedRepair) error {
			target, o, err := members.RemoveDeadTarget(own, []string{lost})
			if with != "" {
				target, o, err = members.ReplaceTarget(own, []string{lost}, []string{with})
			}
			if err != nil {
				return err
			}
			o.Backup, r.w.MayLeave = scenario.BackupsIn(r.w), []string{lost}
			return r.run(ctx, target, dir, members.Replace(o))
		}
	}
	loseQuorum := func(r *timedRepair) {
		r.w.MayLoseQuorum = true
		scenario.Destroy(r.w, []string{"cp-2", "cp-3"})
		r.noQuorum.Store(true)
	}
	reinstall := func(r *timedRepair) {
		r.w.Destroy("cp-3")
		r.w.Wipe(c, "cp-3")
	}
	recoverSurvivor := func(ctx context.Context, r *timedRepair) error {
		o := recovery.Options{Lost: []string{"cp-2", "cp-3"}, Backup: scenario.BackupsIn(r.w), Unplanned: true}
		return r.run(ctx, own, dir, recovery.Workflow(o))
	}
	restoreBackup := func(ctx context.Context, r *timedRepair) error {
		return r.run(ctx, own, dir, restore.Workflow(restore.Options{From: backup, Backup: scenario.BackupsIn(r.w)}))
	}
	return []repair{
		{"recover", loseQuorum, recoverSurvivor, 29 * time.Second, 290},
		{"restore", func(r *timedRepair) { r.w.MayLoseQuorum = true }, restoreBackup, 34 * time.Second, 265},
		{"replace", reinstall, replace("cp-3", "cp-3"), 20 * time.Second, 530},
		{"remove --dead", func(r *timedRepair) { r.w.Destroy("w-1") }, replace("w-1", ""), 135 * time.Second, 125},
	}
}

// The round trips are those that explain the difference between two distances, as in the benchmark.
func TestTheRoundTripsOfEachRepair(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start, backup := scenario.BackedUpCluster(t, c, dir)
	for _, verb := range repairs(c, dir, backup) {
		t.Run(verb.name, func(t *testing.T) {
			t.Parallel()
			from := func(roundTrip time.Duration) (took time.Duration) {
				fakeclock.Run(t, func(t *testing.T) {
					r, ctx := &timedRepair{w: start.World(t, c)}, timing.WithLink(t.Context())
					r.w.Slow = true
					verb.damage(r)
					r.w.Latency, r.began = roundTrip, time.Now()
					timing.LinkOf(ctx).Record("cp-1", roundTrip)
					if err := verb.run(ctx, r); err != nil || len(r.w.Violations()) > 0 || r.inVain.Load() > 0 {
						t.Errorf("error %v; violations %q; %d connections to an API without quorum", err, r.w.Violations(), r.inVain.Load())
					}
					took = time.Since(r.began)
					t.Logf("%s at %s; the steps began after these seconds: %s", took, roundTrip, strings.Join(r.steps, ", "))
				})
				return took
			}
			near := from(0)
			trips := int((from(repairTrip) - near) / repairTrip)
			if near > verb.near || trips > verb.trips {
				t.Errorf("it takes %s and %d round trips, want at most %s and %d", near, trips, verb.near, verb.trips)
			}
		})
	}
}
