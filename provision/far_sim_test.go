package provision_test

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/provision/workflow/members"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/provision/workflow/rotate"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// farVerb is a verb and the cluster that it starts from.
type farVerb struct {
	name    string
	cluster *inventory.Cluster
	start   *sim.State
	run     func(context.Context, *sim.World) error
}

func failureOf[T any](_ T, err error) error { return err }

// farRoutines are the verbs for a healthy cluster.
func farRoutines(t *testing.T) []farVerb {
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	own, installed, foreign := scenario.WithoutCA(c), scenario.InstalledState(t, c, c), scenario.ForeignCluster(false)
	bare := scenario.BuildState(t, c, func(*testing.T, *sim.World) {})
	return []farVerb{
		{"apply", c, bare, func(ctx context.Context, w *sim.World) error {
			return failureOf(scenario.ApplyAll(ctx, w, c, dirs[0], nil, nil))
		}},
		{"upgrade", c, scenario.InstalledState(t, scenario.AtOlderVersion(c), c), func(ctx context.Context, w *sim.World) error {
			return failureOf(scenario.UpgradeAll(ctx, w, own, dirs[0], nil))
		}},
		{"certs renew", c, installed, func(ctx context.Context, w *sim.World) error {
			return failureOf(scenario.RenewAll(ctx, w, own, renew.Options{All: true}, nil))
		}},
		{"certs rotate-ca", c, installed, func(ctx context.Context, w *sim.World) error {
			_, _, err := scenario.RunWorkflow(ctx, w, own, rotate.Workflow(rotate.Options{From: filepath.Join(dirs[1], "pki")}), nil)
			if w.MayRotateCA = true; err == nil {
				_, _, err = scenario.RunWorkflow(ctx, w, own, rotate.Workflow(rotate.Options{Finish: true}), nil)
			}
			return err
		}},
		{"new keys", c, installed, func(ctx context.Context, w *sim.World) (err error) {
			w.MayRotateCA = true
			for _, o := range []rotate.KeyOptions{{}, {Finish: true}} {
				for _, verb := range []session.Workflow{rotate.EncryptionKey(o), rotate.ServiceAccountKey(o)} {
					if err == nil {
						_, _, err = scenario.RunWorkflow(ctx, w, own, verb, nil)
					}
				}
			}
			return err
		}},
		{"reboot", c, installed, func(ctx context.Context, w *sim.World) error {
			o := reboot.Options{Timeout: reboot.DefaultTimeout}
			o.Drain.Timeout = cordon.DefaultDrainTimeout
			_, _, err := scenario.RunWorkflow(ctx, w, own, reboot.Workflow(o), nil)
			return err
		}},
		{"drill", c, installed, func(ctx context.Context, w *sim.World) error {
			report, err := scenario.DrillAll(ctx, w, c, dirs[0], &phase.Runner{}, "master")
			if err == nil && report.Verdict != drill.Pass {
				err = fmt.Errorf("%s: %q", report.Verdict, report.Scenarios[0].Reasons)
			}
			return err
		}},
		{"adopt", foreign, scenario.ForeignState(t, foreign, dirs[0]), func(ctx context.Context, w *sim.World) error {
			return scenario.Adopt(ctx, w, foreign, dirs[0], false, nil)
		}},
		{"reset", c, installed, func(ctx context.Context, w *sim.World) error {
			w.MayLoseQuorum = true
			return scenario.ResetAll(ctx, w, c, nil)
		}},
	}
}

// farRepairs are the verbs that change members or data.
func farRepairs(t *testing.T) []farVerb {
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	own, installed := scenario.WithoutCA(c), scenario.InstalledState(t, c, c)
	return []farVerb{
		{"backup create and restore", c, installed, func(ctx context.Context, w *sim.World) error {
			made, err := scenario.BackUp(ctx, w, c, scenario.BackupsIn(w), nil, nil)
			if err != nil {
				return err
			}
			return failureOf(scenario.RestoreAll(ctx, w, own, dir, restore.Options{From: made.Path}, nil, nil))
		}},
		{"recover", c, installed, func(ctx context.Context, w *sim.World) error {
			scenario.LoseMasters(w, "cp-2", "cp-3")
			return failureOf(scenario.RecoverAll(ctx, w, own, dir, scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, nil, nil))
		}},
		{"replace", c, installed, func(ctx context.Context, w *sim.World) error {
			w.WipeData("cp-3")
			return failureOf(scenario.ReplaceHost(ctx, w, own, dir, "cp-3", "", nil))
		}},
		{"remove", c, installed, func(ctx context.Context, w *sim.World) error {
			return failureOf(scenario.RemoveHost(ctx, w, own, members.RemoveOptions{Host: "cp-2", Force: true}, nil))
		}},
	}
}

// The simulator charges nothing for logins and handshakes. The longer round trip makes up for that,
// and stands for a line that an upload fills.
func TestEveryVerbWorksFromFarAway(t *testing.T) {
	t.Parallel()
	for _, verb := range append(farRoutines(t), farRepairs(t)...) {
		for _, roundTrip := range []time.Duration{300 * time.Millisecond, 2 * time.Second} {
			t.Run(verb.name+" at "+roundTrip.String(), func(t *testing.T) {
				t.Parallel()
				fakeclock.Run(t, func(t *testing.T) {
					w, ctx := verb.start.World(t, verb.cluster), timing.WithLink(t.Context())
					w.Slow, w.Latency = true, roundTrip
					timing.LinkOf(ctx).Record("cp-1", roundTrip)
					if err := verb.run(ctx, w); err != nil || len(w.Violations()) > 0 {
						t.Errorf("error %v; violations %q", err, w.Violations())
					}
				})
			})
		}
	}
}

// steadyLine opens a host's tunnels at the same moment of every second.
type steadyLine struct {
	host.Host
	moment time.Duration
}

func (l steadyLine) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	phase.Pause(ctx, time.Until(time.Now().Truncate(time.Second).Add(time.Second+l.moment)))
	return l.Host.DialContext(ctx, network, address)
}

func TestMastersInLockstepReachEveryBackendOfARoundRobin(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		ctx := w.Begin(timing.WithLink(t.Context()), nil)
		timing.LinkOf(ctx).Record("cp-1", time.Second)
		s := session.Connect(ctx, c, "", func(ctx context.Context, c *inventory.Cluster, ih inventory.Host, base string) (host.Host, error) {
			h, err := w.Dial(ctx, c, ih, base)
			return steadyLine{h, time.Duration(slices.Index(inventory.HostNames(c.Spec.Hosts), ih.Name)) * time.Millisecond}, err
		})
		defer func() { _ = s.Close() }()
		if err := gate.AllBackendsReachable(s).Run(ctx); err != nil {
			t.Error(err)
		}
	})
}

// Here the link is slower than it was measured, as when a look-ahead's own questions fill it.
func TestAnApplyWithNothingToDoDoesNotWarnOfItsOwnLoad(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w, proofs := start.World(t, c), 0
		w.Latency = 150 * time.Millisecond
		_, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dir, nil, func(e phase.Event) {
			if v, is := e.Data["quorum"].(quorum.Verdict); is {
				if proofs++; len(v.Warnings) > 0 {
					t.Errorf("%s: %s", e.Phase, strings.Join(v.Warnings, "; "))
				}
			}
		})
		if err != nil || proofs == 0 {
			t.Errorf("%d proofs of quorum, error %v", proofs, err)
		}
	})
}
