package timers_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// unscheduled lists what the masters lack for scheduled backups; "" if nothing.
func unscheduled(w *sim.World, c *inventory.Cluster) string {
	var bad []string
	sess := &session.Session{Cluster: c}
	keys, err := timers.CopyCredentials(context.Background(), sess)
	if err != nil {
		return err.Error()
	}
	for _, ih := range c.ControlPlanes() {
		h := w.Host(ih.Name)
		want, err := templates.BackupFiles(c, ih, keys)
		if err != nil {
			return err.Error()
		}
		wanted := map[string]bool{}
		for _, f := range want {
			wanted[f.Path] = true
			if at := h.Files[f.Path]; string(at.Content) != string(f.Content) || at.Mode.Perm() != f.Mode.Perm() {
				bad = append(bad, ih.Name+": "+f.Path+" is not as wanted")
			}
		}
		for path := range h.Files {
			if isCopyFile(path) && !wanted[path] {
				bad = append(bad, ih.Name+": "+path+" is left")
			}
		}
		socket := h.Units[templates.ReceiveSocket]
		if socket == nil || !socket.Active || !socket.Enabled {
			bad = append(bad, fmt.Sprintf("%s: the socket is %+v", ih.Name, socket))
		} else if !strings.Contains(socket.Runs, templates.ReceiveSocket) {
			bad = append(bad, ih.Name+": the socket was not restarted with its files")
		}
		if string(h.Files[templates.BackupProgram].Content) != string(scenario.ELFHeader()) {
			bad = append(bad, ih.Name+" does not have the program")
		}
		u := h.Units[templates.BackupTimer]
		if u == nil || !u.Active || !u.Enabled || !strings.Contains(u.Runs, templates.BackupConfigPath) {
			bad = append(bad, fmt.Sprintf("%s: the timer is %+v", ih.Name, u))
		}
		if _, owed := h.Files[hostfiles.PendingFile("schedule")]; owed {
			bad = append(bad, ih.Name+": an activation is pending")
		}
	}
	return strings.Join(bad, "; ")
}

// isCopyFile reports whether the file is for sending or receiving copies.
func isCopyFile(path string) bool {
	return strings.HasPrefix(path, templates.BackupCopyDir+"/") || slices.Contains(templates.ReceiveUnits(), path)
}

// stillScheduled lists what remains of the schedule on the masters; "" if nothing.
func stillScheduled(w *sim.World, c *inventory.Cluster) string {
	var bad []string
	for _, ih := range c.ControlPlanes() {
		h := w.Host(ih.Name)
		for p := range h.Files {
			if p == templates.BackupConfigPath || p == templates.BackupStatePath || p == templates.BackupProgram || isCopyFile(p) || slices.Contains(templates.BackupUnits(), p) {
				bad = append(bad, ih.Name+" still has "+p)
			}
		}
		for _, unit := range []string{templates.BackupTimer, templates.ReceiveSocket, templates.LogService} {
			if u := h.Units[unit]; u != nil && (u.Active || u.Enabled) {
				bad = append(bad, ih.Name+": "+unit+" is left")
			}
		}
		if kept := string(h.Files[templates.BackupDir+"/prod/one/snapshot.db"].Content); kept != "a backup" {
			bad = append(bad, ih.Name+" has lost a backup")
		}
	}
	return strings.Join(bad, "; ")
}

func TestScheduleStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := scenario.BackedUpEvery(scenario.WithoutCA(clusters.Prod()), "6h")
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	f := scenario.Maintaining("backup schedule", c, start, timers.Install(), func(w *sim.World) string { return unscheduled(w, c) })
	f.Then = func(ctx context.Context, w *sim.World) error {
		tally, _, err := scenario.RunWorkflow(ctx, w, c, timers.Install(), nil)
		if err != nil || tally.Changed > 0 {
			return fmt.Errorf("the next run changed %d, error %w", tally.Changed, err)
		}
		return nil
	}
	f.Everywhere(t)
}

func TestChangedScheduleStoppedAnywhere(t *testing.T) {
	t.Parallel()
	start := scenario.WithSchedule(t, scenario.BackedUpEvery(scenario.WithoutCA(clusters.Prod()), "6h"))
	c := scenario.BackedUpEvery(scenario.WithoutCA(clusters.Prod()), "2m")
	scenario.Maintaining("backup schedule, changed", c, start, timers.Install(), func(w *sim.World) string { return unscheduled(w, c) }).Everywhere(t)
}

func TestScheduleOffStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := scenario.BackedUpEvery(scenario.WithoutCA(clusters.Prod()), "6h")
	f := scenario.Maintaining("backup schedule --off", c, scenario.WithSchedule(t, c), timers.Uninstall(), func(w *sim.World) string { return stillScheduled(w, c) })
	f.Everywhere(t)
}

func TestResetRemovesTheSchedule(t *testing.T) {
	t.Parallel()
	c := scenario.BackedUpEvery(scenario.WithoutCA(clusters.Prod()), "6h")
	start, dir := scenario.WithSchedule(t, c), t.TempDir()
	f := scenario.Workflow{
		Name: "reset of masters that make backups", Cluster: c, Start: start,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			w.MayLoseQuorum = true
			return scenario.ResetBelow(ctx, w, c, dir, cut)
		},
		Wrong: func(w *sim.World) string { return scenario.NotReset(w, c) + stillScheduled(w, c) },
		About: func(c sim.Call) bool { return strings.Contains(c.Name, "backup") },
	}
	f.Everywhere(t)
}

func TestApplyBringsTheScheduleToNewMasters(t *testing.T) {
	t.Parallel()
	three, dirs := clusters.Prod(), scenario.BaseDirs(t)
	five := scenario.FiveMasters(scenario.BackedUpEvery(three, "6h"))
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, five)
		w.Slow = true
		scenario.MustApply(t, w, scenario.BackedUpEvery(three, "6h"), dirs[0])
		if bad := unscheduled(w, scenario.BackedUpEvery(three, "6h")); bad != "" {
			t.Fatal(bad)
		}
		scenario.MustApply(t, w, five, dirs[0])
		if bad := unscheduled(w, five); bad != "" {
			t.Error(bad)
		}
		if tally, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(five), dirs[0], nil, nil); err != nil || tally.Changed > 0 {
			t.Errorf("another apply changed %d, error %v", tally.Changed, err)
		}
	})
}

func TestSchedulePlanAndRefusals(t *testing.T) {
	t.Parallel()
	plain := scenario.WithoutCA(clusters.Prod())
	c := scenario.BackedUpEvery(plain, "6h")
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		var conflict *failure.ConflictError
		if _, _, err := scenario.RunWorkflow(t.Context(), w, plain, timers.Install(), nil); !errors.As(err, &conflict) || !strings.Contains(conflict.Why, "spec.backup.schedule") {
			t.Errorf("without a schedule: %v", err)
		}
		ctx := w.Begin(t.Context(), nil)
		sess := session.Connect(ctx, c, "", w.Dial)
		defer sess.Close()
		p, err := timers.Install().Plan(ctx, sess, nil)
		if err != nil {
			t.Fatal(err)
		}
		var seen []string
		for _, s := range p.Steps {
			for _, change := range s.Changes {
				seen = append(seen, s.Host+" "+change.Kind+" "+change.Name)
			}
		}
		for _, want := range []string{"cp-1 binary " + templates.BackupProgram, "cp-2 file " + templates.BackupConfigPath, "cp-3 start " + templates.BackupTimer} {
			if !slices.Contains(seen, want) {
				t.Errorf("the plan lacks %q: %q", want, seen)
			}
		}
	})
}
