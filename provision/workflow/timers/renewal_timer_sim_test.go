package timers_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func renewing(c *inventory.Cluster) *inventory.Cluster {
	with := *c
	with.Spec.Certificates.AutoRenew = true
	return &with
}

// renewalTimers has a letter for each part of the timer on each master: its files, its running unit, and the program.
func renewalTimers(w *sim.World, c *inventory.Cluster) string {
	var all []string
	for _, ih := range c.ControlPlanes() {
		h, has := w.Host(ih.Name), ""
		for path := range h.Files {
			if strings.Contains(path, "hainstall-renew") || strings.Contains(path, "/renewal") {
				has = "f"
			}
		}
		if u := h.Units[templates.RenewalTimer]; u != nil && u.Active && u.Enabled {
			has += "u"
		}
		if _, there := h.Files[templates.BackupProgram]; there {
			has += "p"
		}
		all = append(all, has)
	}
	return strings.Join(all, ",")
}

func TestTurningRenewalOnAndOffStoppedAnywhere(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name, want string
		from, to   *inventory.Cluster
	}{
		{"on", "fup,fup,fup", clusters.Prod(), renewing(clusters.Prod())},
		{"off", ",,", renewing(clusters.Prod()), clusters.Prod()},
	} {
		t.Run(row.name, func(t *testing.T) {
			f := scenario.Applying("autoRenew "+row.name, row.to, scenario.InstalledState(t, row.from, row.from), scenario.BaseDirs(t))
			f.About = func(c sim.Call) bool {
				return strings.Contains(c.Name, "renew") || strings.Contains(c.Name, "daemon-reload") || strings.Contains(c.Name, templates.BackupProgram)
			}
			f.Wrong = func(w *sim.World) string {
				if got := renewalTimers(w, row.to); got != row.want {
					return "the masters have " + got
				}
				return ""
			}
			f.Everywhere(t)
		})
	}
}

func TestTheTwoTimersShareTheProgram(t *testing.T) {
	t.Parallel()
	plain := scenario.WithoutCA(clusters.Prod())
	backups := scenario.BackedUpEvery(scenario.WithoutCA(clusters.Prod()), "6h")
	both := renewing(backups)
	start, dir := scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, plain)
		w.Host("cp-2").Put("/sys/fs/selinux/enforce", 0o644, "1") // its check fails without the label
		w.Host("cp-2").Put("/sys/fs/selinux/booleans/allow_ptrace", 0o644, "0 0")
		applying := func(c *inventory.Cluster) func(context.Context) error {
			return func(ctx context.Context) error { _, err := scenario.ApplyAll(ctx, w, c, dir, nil, nil); return err }
		}
		for i, step := range []struct {
			do   func(context.Context) error
			want string
		}{
			{applying(both), "fup,fup,fup"},
			{applying(backups), "p,p,p"},
			{applying(both), "fup,fup,fup"},
			{func(ctx context.Context) error {
				_, _, err := scenario.RunWorkflow(ctx, w, both, timers.Uninstall(), nil)
				return err
			}, "fup,fup,fup"},
			{applying(both), "fup,fup,fup"},
			{func(ctx context.Context) error { w.MayLoseQuorum = true; return scenario.ResetAll(ctx, w, both, nil) }, ",,"},
		} {
			if err := step.do(t.Context()); err != nil || renewalTimers(w, plain) != step.want {
				t.Fatalf("step %d: the masters have %q, error %v", i, renewalTimers(w, plain), err)
			}
		}
	})
}

func TestANewMasterGetsTheRenewalTimer(t *testing.T) {
	t.Parallel()
	c, dir := renewing(clusters.Prod()), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		if changes, err := scenario.ApplyChanges(t.Context(), w, c, dir); err != nil || len(changes) > 0 {
			t.Errorf("a second apply changed %q, error %v", changes, err)
		}
		w.Wipe(c, "cp-2")
		if _, err := scenario.ReplaceHost(t.Context(), w, c, dir, "cp-2", "", nil); err != nil || renewalTimers(w, c) != "fup,fup,fup" {
			t.Errorf("the masters have %q, error %v", renewalTimers(w, c), err)
		}
	})
}

func TestStatusWarnsOfWhatWillNotRenewItself(t *testing.T) {
	t.Parallel()
	c := renewing(clusters.Prod())
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		if got := scenario.Warnings(t.Context(), w, c); strings.Contains(got, "renew") {
			t.Errorf("at first: %s", got)
		}
		delete(w.Host("cp-1").Files, templates.RenewalConfigPath)
		w.Host("cp-2").Put(templates.RenewalStatePath, 0o600, `{"error":"no leader"}`)
		w.Host("w-1").Expire(time.Now().Add(20*24*time.Hour), "kubelet-server")
		got := scenario.Warnings(t.Context(), w, c)
		for _, want := range []string{"cp-1: automatic renewal of certificates: its timer is missing", "cp-2: automatic renewal of certificates: no leader", "do not renew themselves (w-1 on "} {
			if !strings.Contains(got, want) {
				t.Errorf("want %q in:\n%s", want, got)
			}
		}
	})
}

func TestApplyChangesNothingWithoutAProgramForTheMasters(t *testing.T) {
	t.Parallel()
	c, dir := renewing(clusters.Prod()), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Host("cp-2").Machine = "aarch64"
		tally, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, nil)
		if err == nil || tally.Changed > 0 || !strings.Contains(err.Error(), "ha-install-linux-arm64") || !strings.Contains(err.Error(), "autoRenew to false") {
			t.Errorf("changed %d, error %v", tally.Changed, err)
		}
	})
}

// withDefaults has neither spec.backup nor spec.certificates.
func withDefaults() *inventory.Cluster { return clusters.WithCertificates(byDefault(), "") }

func TestAMinimalInventoryRenews(t *testing.T) {
	t.Parallel()
	c, dir := withDefaults(), scenario.BaseDirs(t)[0]
	for name, start := range map[string]*sim.State{
		"bare hosts":        scenario.BuildState(t, c, func(*testing.T, *sim.World) {}),
		"a running cluster": scenario.InstalledState(t, clusters.Prod(), clusters.Prod()),
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			scenario.MustApply(t, w, c, dir)
			changed, err := scenario.ApplyChanges(t.Context(), w, c, dir)
			if got := renewalTimers(w, c); got != "fup,fup,fup" || err != nil || len(changed) > 0 {
				t.Errorf("%s: the masters have %q; another apply changed %q, error %v", name, got, changed, err)
			}
		})
	}
}

func TestARunningClusterAppliesWithoutTheProgramOfTheDefaultRenewal(t *testing.T) {
	c, dir := withDefaults(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	onAMac(t)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		var said strings.Builder
		_, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, func(e phase.Event) { said.WriteString(e.Message) })
		if err != nil || !strings.Contains(said.String(), "no timer for the renewal of certificates") {
			t.Errorf("error %v; apply said: %s", err, &said)
		}
		if _, err := scenario.ApplyAll(t.Context(), w, clusters.WithCertificates(c, "autoRenew: true"), dir, nil, nil); err == nil {
			t.Error("a renewal that the inventory names was left out")
		}
		if _, err := scenario.ApplyAll(t.Context(), scenario.NewWorld(t, c), c, dir, nil, nil); err == nil {
			t.Error("a new cluster was installed without its timers")
		}
	})
}
