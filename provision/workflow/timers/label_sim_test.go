package timers_test

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestAnExistingScheduleGetsItsSELinuxLabel(t *testing.T) {
	t.Parallel()
	c := scenario.BackedUpEvery(scenario.WithoutCA(clusters.Prod()), "6h")
	start := scenario.WithSchedule(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Host("cp-2").Put("/etc/os-release", 0o644, "ID=rocky\nVERSION_ID=9.6")
		labelledAfter := func(workflow session.Workflow) (units []string) {
			if _, _, err := scenario.RunWorkflow(t.Context(), w, c, workflow, nil); err != nil {
				t.Fatal(err)
			}
			for _, ih := range c.ControlPlanes() {
				for path, f := range w.Host(ih.Name).Files {
					if strings.Contains(string(f.Content), "chcon -t bin_t "+templates.BackupProgram) {
						units = append(units, ih.Name+":"+path)
					}
				}
			}
			return units
		}
		if got := labelledAfter(timers.Install()); len(got) != 2 || strings.Count(strings.Join(got, " "), "cp-2:/etc/systemd/system/hainstall-") != 2 {
			t.Errorf("want both services of cp-2: %q", got)
		}
		if got := labelledAfter(timers.Uninstall()); len(got) > 0 {
			t.Errorf("left behind: %q", got)
		}
	})
}

func TestSystemdRunsTheCheckWithTheLabel(t *testing.T) {
	t.Parallel()
	c := scenario.BackedUpEvery(scenario.WithoutCA(clusters.Prod()), "6h")
	start := scenario.InstalledState(t, clusters.Prod(), c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		h := w.Host("cp-2")
		h.Put("/sys/fs/selinux/enforce", 0o644, "1") // the survey does not see it yet, so there is no label
		_, _, err := scenario.RunWorkflow(t.Context(), w, c, timers.Install(), nil)
		if err == nil || !strings.Contains(err.Error(), "cannot run scheduled backups") || !strings.Contains(err.Error(), "permission denied") {
			t.Errorf("a program that SELinux confines: %v", err)
		}
		h.Put("/sys/fs/selinux/booleans/allow_ptrace", 0o644, "0 0")
		if _, _, err := scenario.RunWorkflow(t.Context(), w, c, timers.Install(), nil); err != nil {
			t.Errorf("Debian with SELinux: %v", err)
		}
		for path := range h.Files {
			if strings.HasPrefix(path, "/run/hainstall") {
				t.Errorf("left behind: %s", path)
			}
		}
	})
}
