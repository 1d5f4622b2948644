package renew_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// renewWithout is `ha-install certs renew --lost`; cut and say may be nil.
func renewWithout(ctx context.Context, w *sim.World, c *inventory.Cluster, lost []string, cut *sim.Cut, say func(phase.Event)) (phase.Tally, error) {
	target, gone, err := renew.Target(c, lost)
	if err != nil {
		return phase.Tally{}, err
	}
	ctx = w.Begin(ctx, cut)
	sess := session.Connect(ctx, target, "", w.Dial)
	defer sess.Close()
	run := phase.Runner{Events: say}
	err = renew.Workflow(renew.Options{Within: scenario.Month, Lost: gone}).Run(ctx, sess, nil, &run)
	return run.Tally(), err
}

// expiredAndLost expires the certificates of all masters and destroys the named hosts.
func expiredAndLost(names ...string) func(*sim.World) {
	return func(w *sim.World) {
		w.MayLoseQuorum = true
		scenario.ExpireCertificates(w)
		scenario.Destroy(w, names)
	}
}

// renewedWithout lists the certificates that are due or not in use on the remaining hosts.
// Their etcd need not have restarted.
func renewedWithout(w *sim.World, c *inventory.Cluster, lost ...string) string {
	var wrong []string
	left := scenario.WithoutHosts(c, lost)
	for _, h := range scenario.CertificatesOf(context.Background(), w, left).Hosts {
		for _, c := range h.Certificates {
			if c.State != certs.Good || c.Restart != "" && c.Process != certs.Etcd || c.Served != nil && !c.Served.Same {
				wrong = append(wrong, fmt.Sprintf("%s: %s is %s, restart %q, served %+v", h.Name, c.File, c.State, c.Restart, c.Served))
			}
		}
	}
	if out := w.Drained(); len(out) > 0 {
		wrong = append(wrong, fmt.Sprintf("still drained: %q", out))
	}
	if votes := w.Votes(); len(votes) != len(c.ControlPlanes()) {
		wrong = append(wrong, fmt.Sprintf("members %q", votes))
	}
	return strings.Join(wrong, "; ")
}

// Two of three masters remain and regain quorum. No restart may lose it again. The third
// master returns later.
func TestRenewingWithoutALostMasterStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	scenario.Workflow{
		Name: "certs renew where all have expired and a master is lost", Cluster: c, Start: scenario.ModifiedState(t, clusters.Prod(), expiredAndLost("cp-2")),
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := renewWithout(ctx, w, c, []string{"cp-2"}, cut, nil)
			return err
		},
		Wrong: func(w *sim.World) string { return renewedWithout(w, c, "cp-2") },
		Then: func(ctx context.Context, w *sim.World) error {
			w.PowerOn("cp-2")
			if _, err := scenario.RenewAll(ctx, w, c, renew.Options{Within: scenario.Month}, nil); err != nil {
				return fmt.Errorf("with cp-2 powered on again: %w", err)
			}
			if bad := append(w.Violations(), notRenewed(w, c)); strings.Join(bad, "") != "" {
				return fmt.Errorf("with cp-2 powered on again: %q", bad)
			}
			return nil
		},
		About: scenario.NotTheLock,
	}.Everywhere(t)
}

// The run says what remains to be done. A second run changes nothing.
func TestRenewSkipsLostHosts(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	for _, row := range []struct {
		name string
		age  func(*sim.World)
		lost []string
		want string
	}{
		{"a worker", expiredAndLost("w-1"), []string{"w-1"}, "ha-install remove --dead INVENTORY w-1"},
		{"a master and a balancer", expiredAndLost("cp-3", "lb-1"), []string{"cp-3", "lb-1"}, "balancer is permanently lost (lb-1)"},
		{"a master, and nothing has expired yet", func(w *sim.World) { expireSoon(w); scenario.Destroy(w, []string{"cp-1"}) }, []string{"cp-1"}, "ha-install remove --dead INVENTORY cp-1"},
	} {
		start := scenario.ModifiedState(t, clusters.Prod(), row.age)
		t.Run(row.name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				w.Slow = true
				var away *session.UnreachableError
				if _, err := scenario.RenewAll(t.Context(), w, c, renew.Options{Within: scenario.Month}, nil); !errors.As(err, &away) || !strings.Contains(away.Run, "--lost "+strings.Join(row.lost, ",")) {
					t.Errorf("without --lost: %v", err)
				}
				var said []string
				if _, err := renewWithout(t.Context(), w, c, row.lost, nil, func(e phase.Event) { said = append(said, e.Message) }); err != nil {
					t.Fatal(err)
				}
				if text := strings.Join(said, "\n"); !strings.Contains(text, row.want) {
					t.Errorf("%q is not said:\n%s", row.want, text)
				}
				if bad := append(w.Violations(), renewedWithout(w, c, row.lost...)); strings.Join(bad, "") != "" {
					t.Errorf("%q", bad)
				}
				if tally, err := renewWithout(t.Context(), w, c, row.lost, nil, nil); err != nil || tally.Changed > 0 {
					t.Errorf("the second run changed %d, error %v", tally.Changed, err)
				}
			})
		})
	}
}

func TestRenewRefusesWhatIsNotLost(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), scenario.ExpireCertificates)
	for lost, want := range map[string]string{"cp-2": "cp-2 is not dead", "cp-9": "no host cp-9", "cp-1,cp-2,cp-3": "no master is left"} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			w.Slow = true
			before := w.Snapshot(nil)
			if _, err := renewWithout(t.Context(), w, c, strings.Split(lost, ","), nil, nil); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v", lost, err)
			}
			if serials := serials(w, c); len(serials) == 0 || w.Snapshot(nil) != before {
				t.Errorf("%s: something was changed", lost)
			}
		})
	}
}

// The new members cannot reach each other. No restore or recovery can resume until they have
// new certificates.
func TestRenewingDuringAnInterruptedRestoreStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.WithoutCA(clusters.Prod()), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, clusters.Prod(), dirs[0])
	for _, at := range []string{"push", "exchange", "quorum"} {
		state := scenario.BuildState(t, c, func(*testing.T, *sim.World) {})
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			scenario.KillRestoreAt(t, w, c, dirs[0], from, at)
			scenario.ExpireCertificates(w)
			w.Begin(t.Context(), nil)
			state = w.Keep()
		})
		f := scenario.Workflow{
			Name: "certs renew where a restore was killed at " + at + " and all have expired", Cluster: c, Start: state,
			Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
				w.MayLoseQuorum = true
				_, err := scenario.RenewAll(ctx, w, c, renew.Options{Within: scenario.Month}, cut)
				var conflict *failure.ConflictError
				if errors.As(err, &conflict) && strings.Contains(conflict.What, "was interrupted") && strings.Contains(conflict.Run, "ha-install restore INVENTORY") {
					return nil
				}
				return fmt.Errorf("the error does not say how to resume the restore: %w", err)
			},
			Wrong: func(w *sim.World) string {
				all := scenario.CertificatesOf(context.Background(), w, c)
				if all.State != certs.Good {
					return "certificates are " + string(all.State)
				}
				return ""
			},
			Then: func(ctx context.Context, w *sim.World) error {
				if _, err := scenario.RestoreAll(ctx, w, c, dirs[0], restore.Options{From: from}, nil, nil); err != nil {
					return fmt.Errorf("resuming the restore: %w", err)
				}
				if bad := scenario.NotRestored(w, c); bad != "" {
					return errors.New(bad)
				}
				return nil
			},
			About: func(c sim.Call) bool { return scenario.NotTheLock(c) && c.Writes },
		}
		if at != "exchange" {
			t.Run(at, f.Everywhere)
			continue
		}
		// Kubelets are stopped, and stay so; a reboot would start them.
		_, want, points := f.Undisturbed(t)
		for i := 0; i < len(points); i += max(1, len(points)/scenario.FewPoints) {
			f.ResumeFrom(t, points[i], want)
		}
	}
}

// TestRenewalWithoutALostMasterIsPlanned: no member of etcd is restarted.
func TestRenewalWithoutALostMasterIsPlanned(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), func(w *sim.World) { expireSoon(w); scenario.Destroy(w, []string{"cp-1"}) })
	target, gone, err := renew.Target(c, []string{"cp-1"})
	if err != nil {
		t.Fatal(err)
	}
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		plan, err := scenario.PlanBy(t.Context(), t, w, target, "", func(ctx context.Context, sess *session.Session) (session.Plan, error) {
			return renew.Workflow(renew.Options{Within: scenario.Month, Lost: gone}).Plan(ctx, sess, nil)
		})
		if err != nil {
			t.Fatal(err)
		}
		restarts := 0
		for _, step := range plan.Steps {
			for _, change := range step.Changes {
				if change.Kind == phase.ChangeRestart {
					restarts++
				}
				if change.Kind == phase.ChangeRestart && change.Name == certs.Etcd {
					t.Errorf("%s: etcd is restarted", step.ID())
				}
			}
		}
		if got := strings.Join(scenario.InState(plan, phase.ToChange), ", "); restarts == 0 || !strings.Contains(got, "cp-2: renew, cp-3: keep, cp-3: readmit, cp-3: renew, cp-3: serving-certificate") {
			t.Errorf("%d restarts; to change: %s", restarts, got)
		}
	})
}
