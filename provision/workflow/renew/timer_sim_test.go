package renew_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/resident"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/provision/workflow/rotate"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const day = 24 * time.Hour

// timerOn returns a master's timer, which always gets the turn. The simulated etcd has no leases.
func timerOn(w *sim.World, c *inventory.Cluster, name string) renew.Timer {
	ih, _ := c.HostByName(name)
	return renew.Timer{Config: templates.RenewalConfigOf(c, ih), State: filepath.Join(w.TempDir(), name+".json"), Dial: w.Dial, TakeTurn: turnWith(nil)}
}

func turnWith(err error) func(context.Context, resident.Master) (context.Context, func(), error) {
	return func(ctx context.Context, _ resident.Master) (context.Context, func(), error) {
		return ctx, func() {}, err
	}
}

func tick(ctx context.Context, w *sim.World, timer renew.Timer, cut *sim.Cut) (string, error) {
	return timer.Run(w.Begin(ctx, cut), &phase.Runner{})
}

// leaving gives cp-2 certificates with that much time left.
func leaving(left time.Duration) func(*sim.World) {
	return func(w *sim.World) { w.Host("cp-2").Expire(time.Now().Add(left)) }
}

// notProlonged says which certificates of cp-2 are old, or not in use. The kubelet renews its own.
func notProlonged(w *sim.World, c *inventory.Cluster) string {
	var wrong []string
	for _, h := range scenario.CertificatesOf(context.Background(), w, c).Hosts {
		for _, c := range h.Certificates {
			if h.Name == "cp-2" && (c.State == certs.Expired || c.Renewal != "" && (time.Until(c.NotAfter) < 364*day || c.Restart != "")) {
				wrong = append(wrong, fmt.Sprintf("%s expires on %s, restart %q", c.File, c.NotAfter, c.Restart))
			}
		}
	}
	return strings.Join(wrong, "; ")
}

func TestTheTimerStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	for name, left := range map[string]time.Duration{"due": 100 * day, "expired": -day} {
		t.Run(name, func(t *testing.T) {
			scenario.Workflow{
				Name: "the renewal timer, " + name, Cluster: c, Start: scenario.ModifiedState(t, clusters.Prod(), leaving(left)),
				Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
					_, err := tick(ctx, w, timerOn(w, c, "cp-2"), cut)
					return err
				},
				Wrong: func(w *sim.World) string { w.WaitForHosts(); return scenario.Unfinished(w, c) + notProlonged(w, c) },
				About: scenario.NotTheLock,
			}.Everywhere(t)
		})
	}
}

func TestWhenTheTimerRenews(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	const all = "renewed 10 certificates, and restarted kube-controller-manager and kube-scheduler"
	closed := func(_ *sim.World, timer *renew.Timer) {
		timer.Config.Window = time.Now().UTC().Add(2*time.Hour).Format("15:04-") + time.Now().UTC().Add(4*time.Hour).Format("15:04")
	}
	turn := func(err error) func(*sim.World, *renew.Timer) {
		return func(_ *sim.World, timer *renew.Timer) { timer.TakeTurn = turnWith(err) }
	}
	operator := func(w *sim.World, _ *renew.Timer) {
		ih, _ := c.HostByName("cp-2")
		h, _ := w.Dial(context.Background(), c, ih, "")
		_, _ = h.Lock(context.Background(), host.Holder{Operation: "one", Operator: "ops@laptop", Command: "ha-install upgrade"}, host.LockHooks{})
	}
	for name, row := range map[string]struct {
		left         time.Duration
		is           func(*sim.World, *renew.Timer)
		outcome, err string
	}{
		"nothing is due":                {left: 150 * day, outcome: "nothing is due"},
		"all are due":                   {left: 100 * day, outcome: all},
		"another master is off":         {left: 100 * day, is: func(w *sim.World, _ *renew.Timer) { w.Destroy("cp-3") }, outcome: all},
		"the window is closed":          {left: 100 * day, is: closed, outcome: "waits for the window"},
		"urgency opens the window":      {left: 30 * day, is: closed, outcome: all},
		"another master has the turn":   {left: 100 * day, is: turn(schedule.ErrTaken), outcome: "waits for its turn"},
		"etcd has no quorum":            {left: 100 * day, is: turn(errors.New("no leader")), err: "no leader"},
		"urgency needs no quorum":       {left: 30 * day, is: turn(errors.New("no leader")), outcome: all},
		"an operator works":             {left: 100 * day, is: operator, outcome: "waits for ops@laptop"},
		"urgency waits for an operator": {left: 30 * day, is: operator, outcome: "waits for ops@laptop"},
		"a restore is unfinished": {left: 30 * day, err: "a restore of the cluster was interrupted",
			is: func(w *sim.World, _ *renew.Timer) {
				w.Host("cp-2").Put(state.RestoreRecord.Path, 0o600, `{"verb":"restore"}`)
			}},
		"its scheduler crashes": {left: 100 * day, err: "waits for the control plane of cp-2",
			is: func(w *sim.World, _ *renew.Timer) {
				w.Host("cp-2").Rejects = map[string]string{certs.Scheduler: certs.Scheduler}
			}},
		"a CA's key is elsewhere, long before it is needed": {left: 300 * day, err: "missing ca.key",
			is: func(w *sim.World, _ *renew.Timer) { delete(w.Host("cp-2").Files, "/etc/kubernetes/pki/ca.key") }},
		"the host now belongs to another cluster": {left: 30 * day, err: "cluster",
			is: func(_ *sim.World, timer *renew.Timer) { timer.Config.Cluster = "former" }},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				leaving(row.left)(w)
				timer, ctx := timerOn(w, c, "cp-2"), w.Begin(t.Context(), nil)
				if row.is != nil {
					row.is(w, &timer)
				}
				files := maps.Clone(w.Host("cp-2").Files)
				outcome, err := timer.Run(ctx, &phase.Runner{})
				state, _ := schedule.ReadState(timer.State)
				if !strings.HasPrefix(outcome, row.outcome) || (err == nil) != (row.err == "") || !strings.Contains(state.Err, row.err) || state.Outcome != outcome {
					t.Errorf("outcome %q, error %v, recorded %+v", outcome, err, state)
				}
				var changed []string
				for path, f := range files {
					if string(w.Host("cp-2").Files[path].Content) != string(f.Content) {
						changed = append(changed, filepath.Ext(path))
					}
				}
				if slices.Sort(changed); strings.Join(slices.Compact(changed), "") != map[bool]string{true: ".conf.crt"}[row.outcome == all] || len(w.Violations()) > 0 {
					t.Errorf("changed %q; %q", changed, w.Violations())
				}
			})
		})
	}
}

func TestARenewalSpendsTheCallOfAKubeletThatFails(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), leaving(100*day))
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		for range 2 { // the second finds nothing to renew
			if _, err := tick(t.Context(), w, timerOn(w, c, "cp-2"), nil); err != nil {
				t.Fatal(err)
			}
		}
		if own, other := w.Host("cp-2").KubeletRedials, w.Host("cp-1").KubeletRedials; own != 1 || other != 0 {
			t.Errorf("its API server dialed a kubelet anew %d times, and another one %d times", own, other)
		}
	})
}

func TestAFailureStaysOnRecordWhileTheTimerWaits(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), leaving(100*day))
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		timer := timerOn(w, c, "cp-2")
		for _, step := range []struct {
			turn error
			want string
		}{{errors.New("no leader"), "no leader"}, {schedule.ErrTaken, "no leader"}, {nil, ""}} {
			timer.TakeTurn = turnWith(step.turn)
			_, _ = tick(t.Context(), w, timer, nil)
			if state, _ := schedule.ReadState(timer.State); state.Err != step.want {
				t.Errorf("after %v: %+v", step.turn, state)
			}
		}
	})
}

// Between the two runs of a rotation, the timer signs with the new CAs, so --finish has nothing to repeat.
func TestTheTimerRenewsDuringARotation(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), func(*sim.World) {})
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		if _, _, err := scenario.RunWorkflow(t.Context(), w, c, rotate.Workflow(rotate.Options{}), nil); err != nil {
			t.Fatal(err)
		}
		time.Sleep(260 * day)
		if outcome, err := tick(t.Context(), w, timerOn(w, c, "cp-2"), nil); err != nil || notProlonged(w, c) != "" {
			t.Fatalf("%s, %v: %s", outcome, err, notProlonged(w, c))
		}
		if _, _, err := scenario.RunWorkflow(t.Context(), w, c, rotate.Workflow(rotate.Options{Finish: true, IgnoreOldPods: true}), nil); err != nil {
			t.Error(err)
		}
	})
}

// Ten years pass. The timer keeps every certificate valid, and names the CAs months before they expire.
func TestTheTimerLastsAsLongAsTheCAs(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		for range 10 * 365 / 80 {
			time.Sleep(80 * day)
			var err error
			for _, ih := range c.ControlPlanes() {
				_, err = tick(t.Context(), w, timerOn(w, c, ih.Name), nil)
			}
			all := scenario.CertificatesOf(t.Context(), w, c).Hosts
			own := all[slices.IndexFunc(c.Spec.Hosts, func(ih inventory.Host) bool { return ih.Name == "cp-3" })].Certificates
			if i := slices.IndexFunc(own, func(c certs.Certificate) bool { return c.State != certs.Good && c.File != certs.KubeletClient }); i >= 0 {
				t.Fatalf("%s: %+v, error %v", time.Now(), own[i], err)
			}
			if soon := time.Until(own[0].NotAfter) < 121*day; soon != (err != nil) || soon && !strings.Contains(err.Error(), "certs rotate-ca") {
				t.Fatalf("%s before the CA expires: %v", time.Until(own[0].NotAfter), err)
			} else if soon {
				return
			}
		}
		t.Error("the CAs never came near their end")
	})
}

func TestWhenTheTimerRestartsAnOldAPIServer(t *testing.T) {
	t.Parallel()
	c, start := scenario.WithoutCA(clusters.Prod()), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	anotherFails := func(w *sim.World, _ *renew.Timer) {
		w.Host("cp-1").Rejects = map[string]string{"kube-apiserver": "kube-apiserver"}
	}
	taken := func(_ *sim.World, timer *renew.Timer) { timer.TakeTurn = turnWith(schedule.ErrTaken) }
	for name, row := range map[string]struct {
		age  time.Duration
		is   func(*sim.World, *renew.Timer)
		said string
	}{
		"in its second year":                   {age: 720 * day, said: "nothing is due"},
		"in its third":                         {age: 740 * day, said: "restarted the API server"},
		"another API server is down":           {age: 740 * day, is: anotherFails, said: "the API server of cp-1 is not ready"},
		"another is down, in the last weeks":   {age: 1070 * day, is: anotherFails, said: "restarted the API server"},
		"another has the turn, in those weeks": {age: 1070 * day, is: taken, said: "waits for its turn"},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			timer := timerOn(w, c, "cp-2")
			w.Host("cp-2").APIServerAge = row.age
			if row.is != nil {
				row.is(w, &timer)
			}
			outcome, err := tick(t.Context(), w, timer, nil)
			restarted := w.Host("cp-2").APIServerAge == 0
			if !strings.Contains(fmt.Sprint(outcome, err), row.said) || restarted != strings.HasPrefix(row.said, "restarted") {
				t.Errorf("%s: %q, %v; restarted: %t", name, outcome, err, restarted)
			}
			if state, _ := schedule.ReadRenewalState(timer.State); state.FailingSince.IsZero() != (err == nil) {
				t.Errorf("%s: recorded %+v", name, state)
			}
		})
	}
}
