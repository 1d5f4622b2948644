package timers_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/apply"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// byDefault has no section spec.backup.
func byDefault() *inventory.Cluster { return clusters.WithBackup(clusters.Prod(), "") }

func configOn(w *sim.World, master string) (config templates.BackupConfig) {
	_ = json.Unmarshal(w.Host(master).Files[templates.BackupConfigPath].Content, &config) // none leaves it empty
	return config
}

// unprotected lists what the masters lack of the default; "" if nothing.
func unprotected(w *sim.World, c *inventory.Cluster) string {
	bad := unscheduled(w, c) + wrongRecorders(w, c, true)
	for _, ih := range c.ControlPlanes() {
		if config := configOn(w, ih.Name); config.Every != 24*time.Hour || config.Keep != 7 || config.Daily != 7 || !config.Log {
			bad += fmt.Sprintf("%s has %+v; ", ih.Name, config)
		}
	}
	return bad
}

func callsWith(w *sim.World, text string) (calls []sim.Call) {
	return slices.DeleteFunc(slices.Clone(w.Trace()), func(c sim.Call) bool { return !strings.Contains(c.Name, text) })
}

func applying(name string, c *inventory.Cluster, dir string, start *sim.State, wrong func(*sim.World) string) scenario.Workflow {
	return scenario.Workflow{
		Name: name, Cluster: c, Start: start, Wrong: wrong,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.ApplyAll(ctx, w, c, dir, cut, nil)
			return err
		},
		About: func(c sim.Call) bool {
			return strings.Contains(c.Name, "hainstall-") || strings.Contains(c.Name, templates.BackupProgram) || strings.Contains(c.Name, "owed/schedule")
		},
	}
}

func TestAnInstallEndsWithItsFirstBackupUnderWay(t *testing.T) {
	t.Parallel()
	dir := scenario.BaseDirs(t)[0]
	took := map[bool]time.Duration{}
	for _, c := range []*inventory.Cluster{clusters.Prod(), byDefault()} {
		fakeclock.Run(t, func(t *testing.T) {
			w := scenario.NewWorld(t, c)
			w.Slow, w.Latency = true, 10*time.Millisecond
			var finished []string
			began := time.Now()
			_, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, func(e phase.Event) {
				if e.Kind == phase.Finished {
					finished = append(finished, e.Phase)
				}
			})
			if took[c.Spec.Backup.ByDefault()] = time.Since(began); err != nil {
				t.Fatal(err)
			}
			if c.Spec.Backup.IsOff() {
				return
			}
			if bad, started := unprotected(w, c), callsWith(w, "start --no-block "+templates.BackupService); bad != "" || len(started) != 3 {
				t.Errorf("%d masters began a backup; %s", len(started), bad)
			}
			if joining := finished[slices.Index(finished, "join"):]; slices.Contains(joining, "program") || !slices.Contains(finished, "program") {
				t.Errorf("the program did not travel beside the first master's start: %q", finished)
			}
		})
	}
	if t.Logf("with backups %s, without %s", took[true], took[false]); took[true] > took[false]*105/100 {
		t.Error("the install takes over 5% longer")
	}
}

func TestInstallByDefaultStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := byDefault()
	bare := scenario.BuildState(t, c, func(*testing.T, *sim.World) {})
	applying("install with the default backups", c, scenario.BaseDirs(t)[0], bare, func(w *sim.World) string { return unprotected(w, c) }).Everywhere(t)
}

func TestResetRemovesTheProgramOfAnInterruptedInstall(t *testing.T) {
	t.Parallel()
	c, dir := byDefault(), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Slow, w.MayLoseQuorum = true, true
		ctx, kill := context.WithCancel(t.Context())
		defer kill()
		_, err := scenario.ApplyAll(ctx, w, c, dir, nil, func(e phase.Event) {
			if e.Kind == phase.Finished && e.Phase == "program" && e.Host == "cp-2" {
				kill()
			}
		})
		if _, there := w.Host("cp-2").Files[templates.BackupProgram]; !errors.Is(err, context.Canceled) || !there {
			t.Fatalf("error %v; the program is there: %t", err, there)
		}
		err = scenario.ResetAll(t.Context(), w, c, nil)
		if _, there := w.Host("cp-2").Files[templates.BackupProgram]; err != nil || there {
			t.Errorf("error %v; the program is left: %t", err, there)
		}
	})
}

func TestTheNextApplyBringsBackupsAndRestartsNothing(t *testing.T) {
	t.Parallel()
	c, dir := scenario.WithoutCA(byDefault()), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		changed, err := scenario.ApplyChanges(t.Context(), w, c, dir)
		want := []string{"cp-1: first-backup", "cp-1: schedule", "cp-2: first-backup", "cp-2: schedule", "cp-3: first-backup", "cp-3: schedule"}
		if bad := unprotected(w, c); err != nil || bad != "" || !slices.Equal(changed, want) {
			t.Errorf("changed %q, error %v; %s", changed, err, bad)
		}
		for _, call := range callsWith(w, "restart") {
			if !strings.Contains(call.Name, "hainstall-") {
				t.Errorf("it ran %s", call.Name)
			}
		}
		if changed, err = scenario.ApplyChanges(t.Context(), w, c, dir); err != nil || len(changed) > 0 {
			t.Errorf("another apply changed %q, error %v", changed, err)
		}
	})
}

func TestAPlanShowsTheDefaultAndTheProgramOnce(t *testing.T) {
	t.Parallel()
	c, dir := byDefault(), scenario.BaseDirs(t)[0]
	for name, start := range map[string]*sim.State{
		"bare hosts":        scenario.BuildState(t, c, func(*testing.T, *sim.World) {}),
		"a running cluster": scenario.InstalledState(t, clusters.Prod(), clusters.Prod()),
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			ctx := w.Begin(t.Context(), nil)
			s := session.Connect(ctx, c, dir, w.Dial)
			defer func() { _ = s.Close() }()
			p, err := apply.Workflow(apply.Options{}).Plan(ctx, s, nil)
			if err != nil {
				t.Fatal(err)
			}
			lines := map[string]int{}
			for _, step := range p.Steps {
				for _, change := range step.Changes {
					lines[change.Name]++
				}
			}
			for _, item := range []string{templates.BackupProgram, templates.BackupTimer, templates.LogService, templates.ReceiveSocket, templates.BackupService} {
				if lines[item] != len(c.ControlPlanes()) {
					t.Errorf("%s: %d lines name %s, want one for each master", name, lines[item], item)
				}
			}
		})
	}
}

func TestAnIdleApplyTakesHardlyLongerWithBackups(t *testing.T) {
	t.Parallel()
	dir := scenario.BaseDirs(t)[0]
	took := map[bool]time.Duration{}
	for _, c := range []*inventory.Cluster{clusters.Prod(), byDefault()} {
		start := scenario.InstalledState(t, c, c)
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			w.Latency = 100 * time.Millisecond
			began := time.Now()
			if tally, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dir, nil, nil); err != nil || tally.Changed > 0 {
				t.Fatalf("changed %d, error %v", tally.Changed, err)
			}
			took[c.Spec.Backup.ByDefault()] = time.Since(began)
		})
	}
	if t.Logf("with backups %s, without %s", took[true], took[false]); took[true] > took[false]*110/100 {
		t.Error("an idle apply takes over 10% longer")
	}
}

func TestApplyWithScheduleOffStoppedAnywhere(t *testing.T) {
	t.Parallel()
	off := scenario.WithoutCA(clusters.Prod())
	applying("apply, schedule: off", off, scenario.BaseDirs(t)[0], scenario.WithSchedule(t, scenario.WithoutCA(byDefault())), func(w *sim.World) string {
		return stillScheduled(w, off) + wrongRecorders(w, off, false)
	}).Everywhere(t)
}

func TestRepairsGiveNewMastersTheDefault(t *testing.T) {
	t.Parallel()
	c, dir := scenario.WithoutCA(byDefault()), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, byDefault(), byDefault())
	for _, verb := range []string{"replace", "recover"} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			w.Wipe(c, "cp-3")
			var err error
			if verb == "replace" {
				_, err = scenario.ReplaceHost(t.Context(), w, c, dir, "cp-3", "", nil)
			} else {
				w.Wipe(c, "cp-2")
				_, err = scenario.RecoverAll(t.Context(), w, c, dir, w.Dial, recovery.Options{}, nil, nil)
			}
			if bad := scenario.NotJoined(w, c) + unprotected(w, c); err != nil || bad != "" {
				t.Errorf("%s: error %v; %s", verb, err, bad)
			}
		})
	}
}

func TestARestoreToNewHostsGivesThemTheDefault(t *testing.T) {
	t.Parallel()
	c, dir := clusters.WithBackup(scenario.NewHostsCluster(t), ""), scenario.BaseDirs(t)[0]
	lost := scenario.LoseAll(t, clusters.Prod(), dir)
	start := lost.Onto(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		_, err := scenario.RestoreAll(t.Context(), w, c, dir, lost.Options, nil, nil)
		if bad := lost.NotRestored(w, c) + unprotected(w, c); err != nil || bad != "" {
			t.Errorf("error %v; %s", err, bad)
		}
	})
}

func TestTheDefaultScheduleGetsNoCredentialsThatTheInventoryDoesNotName(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "ambient")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "ambient/secret")
	keys, dir := filepath.Join(t.TempDir(), "keys"), scenario.BaseDirs(t)[0]
	if err := os.WriteFile(keys, []byte("[default]\naws_access_key_id = tester\naws_secret_access_key = "+scenario.FakeSecretKey+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	c := clusters.WithBackup(scenario.WithoutCA(clusters.Prod()), fmt.Sprintf(`copies: [{to: "s3://ambient"}, {to: "sftp://agent@nas/dir"},
    {to: "s3://absent", credentialsFile: /nonexistent}, {to: "s3://named", credentialsFile: %q}, {to: "masters:///var/backups"}]`, keys))
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		var leftOut []string
		_, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, func(e phase.Event) {
			if strings.Contains(e.Message, "the masters send nothing there") {
				leftOut = append(leftOut, strings.Fields(e.Message)[1])
			}
		})
		if err != nil || !slices.Equal(leftOut, []string{"s3://ambient", "sftp://agent@nas/dir", "s3://absent"}) {
			t.Fatalf("error %v, leaves out %q", err, leftOut)
		}
		if sends := configOn(w, "cp-1").Copies; len(sends) != 2 || sends[0].To != "s3://named" || sends[1].To != "masters:///var/backups" {
			t.Errorf("the masters send to %+v", sends)
		}
		for path, f := range w.Host("cp-1").Files {
			if strings.Contains(string(f.Content), "ambient/secret") {
				t.Errorf("%s has this machine's key", path)
			}
		}
		if warnings := scenario.Warnings(t.Context(), w, c); strings.Contains(warnings, templates.BackupCopyDir) {
			t.Error(warnings)
		}

		// A colleague who lacks the file must not end the copies.
		if err := os.Remove(keys); err != nil {
			t.Fatal(err)
		}
		_, _, err = scenario.RunWorkflow(t.Context(), w, c, timers.Install(), nil)
		if _, refused := errors.AsType[*failure.ConflictError](err); !refused || len(configOn(w, "cp-1").Copies) != 2 {
			t.Errorf("error %v, and the masters send to %+v", err, configOn(w, "cp-1").Copies)
		}
	})
}

func TestAnInventoryIsNotSupersededAfterBackupSchedule(t *testing.T) {
	t.Parallel()
	dir := scenario.BaseDirs(t)[0]
	off, on := scenario.WithoutCA(clusters.Prod()), scenario.WithoutCA(byDefault())
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, on)
		scenario.MustApply(t, w, on, dir)
		for _, step := range []struct {
			given, other *inventory.Cluster
			install      bool
		}{{off, on, false}, {on, off, true}} {
			verb := timers.Uninstall()
			if step.install {
				verb = timers.Install()
			}
			if _, said, err := scenario.RunWorkflow(t.Context(), w, step.given, verb, nil); err != nil || strings.Contains(said, "next apply") {
				t.Fatalf("%s: error %v; it said %q", verb.Verb, err, said)
			}
			if warnings := scenario.Warnings(t.Context(), w, step.given); strings.Contains(warnings, "superseded") {
				t.Errorf("after %s: %s", verb.Verb, warnings)
			}
			if warnings := scenario.Warnings(t.Context(), w, step.other); !strings.Contains(warnings, "superseded") {
				t.Errorf("after %s, the former inventory counts as current: %s", verb.Verb, warnings)
			}
		}
		if _, said, err := scenario.RunWorkflow(t.Context(), w, on, timers.Uninstall(), nil); err != nil || !strings.Contains(said, "set spec.backup.schedule to off") {
			t.Errorf("--off with the default: error %v; it said %q", err, said)
		}
	})
}
