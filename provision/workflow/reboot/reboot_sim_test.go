package reboot_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/workflow/reboot"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func rebooting(o reboot.Options) session.Workflow {
	o.Timeout, o.Drain.Timeout = reboot.DefaultTimeout, cordon.DefaultDrainTimeout
	return reboot.Workflow(o)
}

// boots lists the hosts that have rebooted, as "cp-1=1".
func boots(w *sim.World, c *inventory.Cluster) string {
	var all []string
	for _, ih := range c.Spec.Hosts {
		if n := w.Host(ih.Name).Boots(); n > 0 {
			all = append(all, fmt.Sprint(ih.Name, "=", n))
		}
	}
	return strings.Join(all, " ")
}

func TestRebootStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), func(w *sim.World) {
		for _, ih := range c.Spec.Hosts {
			w.Host(ih.Name).Put(sim.PendingUpdates, 0o644, "linux-image-amd64\n")
		}
	})
	scenario.Maintaining("reboot", c, start, rebooting(reboot.Options{OSUpgrade: true}), func(w *sim.World) string {
		if n := strings.Count(boots(w, c), "="); n != len(c.Spec.Hosts) {
			return "only these rebooted: " + boots(w, c)
		}
		return ""
	}).Everywhere(t)
}

func TestAPowerCutBeforeTheUpdatesSkipsNeitherThemNorTheirReboot(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), func(w *sim.World) { w.Host("w-1").Put(sim.PendingUpdates, 0o644, "linux-image-amd64\n") })
	f := scenario.Maintaining("reboot", c, start, rebooting(reboot.Options{Hosts: []string{"w-1"}, OSUpgrade: true}), func(*sim.World) string { return "" })
	trace, want, _ := f.Undisturbed(t)
	f.Wrong = func(w *sim.World) string { return strings.TrimPrefix(boots(w, c), "w-1=2") }
	call := trace[slices.IndexFunc(trace, func(c sim.Call) bool { return strings.Contains(c.Name, "os-upgrade-*") })]
	if !f.CutAt(t, sim.Cut{Host: call.Host, Name: call.Name, Nth: call.Nth, When: sim.Before, Fault: sim.Reboots}, want) {
		t.Error("the run did not reach the updates")
	}
}

func TestWhichHostsReboot(t *testing.T) {
	t.Parallel()
	c := scenario.WithoutCA(clusters.Prod())
	start := scenario.ModifiedState(t, clusters.Prod(), func(w *sim.World) {
		w.Host("cp-2").Put("/run/reboot-required", 0o644, "")
		w.Host("w-1").Put(sim.PendingUpdates, 0o644, "linux-image-amd64\n")
		w.Host("lb-1").Put(sim.PendingUpdates, 0o644, "haproxy\n")
	})
	for name, row := range map[string]struct {
		reboot.Options
		want string
	}{
		"the named ones":          {reboot.Options{Hosts: []string{"cp-3", "lb-1"}}, "lb-1=1 cp-3=1"},
		"those that ask":          {reboot.Options{IfNeeded: true}, "cp-2=1"},
		"none of the named asks":  {reboot.Options{IfNeeded: true, Hosts: []string{"cp-1"}}, ""},
		"those with a new kernel": {reboot.Options{IfNeeded: true, OSUpgrade: true}, "cp-2=1 w-1=1"},
	} {
		t.Run(name, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				tally, _, err := scenario.RunWorkflow(t.Context(), w, c, rebooting(row.Options), nil)
				if got := boots(w, c); err != nil || got != row.want || (tally.Changed == 0) != (row.want == "") {
					t.Errorf("rebooted %q in %d steps, want %q: %v", got, tally.Changed, row.want, err)
				}
				if bad := strings.Join(w.Violations(), "; ") + scenario.Unfinished(w, c); bad != "" {
					t.Error(bad)
				}
			})
		})
	}
}

func TestShortWindowsRebootEachHostOnce(t *testing.T) {
	t.Parallel()
	c, start := scenario.WithoutCA(clusters.Prod()), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		window, _ := reboot.ParseWindow(time.Now().Format("15:04-") + time.Now().Add(time.Minute).Format("15:04"))
		nights := 1
		for next := time.Now(); nights <= len(c.Spec.Hosts); nights++ {
			_, _, err := scenario.RunWorkflow(t.Context(), w, c, rebooting(reboot.Options{Window: window}), nil)
			if err == nil {
				break
			}
			if !errors.As(err, new(*reboot.WindowError)) || len(w.Drained()) > 0 {
				t.Fatal(err, w.Drained())
			}
			next = next.Add(24 * time.Hour)
			time.Sleep(time.Until(next))
		}
		if got := boots(w, c); nights < 2 || strings.Count(got, "=1") != len(c.Spec.Hosts) {
			t.Errorf("after %d nights: %s", nights, got)
		}
	})
}

func TestRebootRefuses(t *testing.T) {
	t.Parallel()
	c, start := scenario.WithoutCA(clusters.Prod()), scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	for want, row := range map[string]struct {
		host   string
		damage func(*sim.World)
	}{
		"the masters other than cp-1": {"cp-1", func(w *sim.World) { w.WipeData("cp-2") }},
		"a balancer other than lb-1":  {"lb-1", func(w *sim.World) { w.Host("lb-2").Units["keepalived.service"].Active = false }},
		"include kubelet":             {"w-1", func(w *sim.World) { w.Host("w-1").Put(sim.PendingUpdates, 0o644, "libc6\nkubelet\n") }},
	} {
		t.Run(want, func(t *testing.T) {
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, c)
				row.damage(w)
				_, _, err := scenario.RunWorkflow(t.Context(), w, c, rebooting(reboot.Options{Hosts: []string{row.host}, OSUpgrade: true}), nil)
				if err == nil || !strings.Contains(err.Error(), want) || boots(w, c) != "" {
					t.Errorf("rebooted %q: %v", boots(w, c), err)
				}
			})
		})
	}
}

func TestRebootOfMastersThatBalanceStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := clusters.BalancedOnMasters(clusters.Prod())
	scenario.Maintaining("reboot of masters that balance", scenario.WithoutCA(c), scenario.InstalledState(t, c, c), rebooting(reboot.Options{}), func(*sim.World) string { return "" }).Everywhere(t)
}

func TestAnOnlyMasterIsNotRebooted(t *testing.T) {
	t.Parallel()
	c := inventory.WithoutHost(inventory.WithoutHost(clusters.Prod(), "cp-2"), "cp-3")
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		_, _, err := scenario.RunWorkflow(t.Context(), w, scenario.WithoutCA(c), rebooting(reboot.Options{Hosts: []string{"cp-1"}}), nil)
		if !errors.As(err, new(*quorum.Error)) || boots(w, c) != "" {
			t.Errorf("rebooted %q: %v", boots(w, c), err)
		}
	})
}
