package timers_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// fewerCopies returns c with only its S3 location.
func fewerCopies(c *inventory.Cluster) *inventory.Cluster {
	with := *c
	with.Spec.Backup.Copies = c.Spec.Backup.Copies[1:2]
	return &with
}

func TestScheduleWithCopiesStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := scenario.CopiedEvery(t, scenario.WithoutCA(clusters.Prod()), "6h")
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	f := scenario.Maintaining("backup schedule, with copies", c, start, timers.Install(), func(w *sim.World) string { return unscheduled(w, c) })
	f.Then = func(ctx context.Context, w *sim.World) error {
		tally, _, err := scenario.RunWorkflow(ctx, w, c, timers.Install(), nil)
		if err != nil || tally.Changed > 0 {
			return fmt.Errorf("the next run changed %d, error %w", tally.Changed, err)
		}
		return nil
	}
	f.Everywhere(t)
}

// Unused credentials are removed, wherever a run was killed.
func TestFewerCopiesStoppedAnywhere(t *testing.T) {
	t.Parallel()
	all := scenario.CopiedEvery(t, scenario.WithoutCA(clusters.Prod()), "6h")
	c := fewerCopies(all)
	scenario.Maintaining("backup schedule, fewer copies", c, scenario.WithSchedule(t, all), timers.Install(), func(w *sim.World) string { return unscheduled(w, c) }).Everywhere(t)
}

func TestScheduleWithCopiesOffStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c := scenario.CopiedEvery(t, scenario.WithoutCA(clusters.Prod()), "6h")
	scenario.Maintaining("backup schedule --off, with copies", c, scenario.WithSchedule(t, c), timers.Uninstall(), func(w *sim.World) string { return stillScheduled(w, c) }).Everywhere(t)
}

func TestChangedKeysAreRenewed(t *testing.T) {
	t.Parallel()
	c := scenario.CopiedEvery(t, scenario.WithoutCA(clusters.Prod()), "6h")
	start := scenario.WithSchedule(t, c)
	file := c.Spec.Backup.Copies[1].CredentialsFile
	if err := os.WriteFile(file, []byte("[default]\naws_access_key_id = tester\naws_secret_access_key = another\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		for _, want := range []int{len(c.ControlPlanes()), 0} {
			tally, _, err := scenario.RunWorkflow(t.Context(), w, c, timers.Install(), nil)
			if bad := unscheduled(w, c); err != nil || tally.Changed != want || bad != "" {
				t.Errorf("changed %d, want %d: %v; %s", tally.Changed, want, err, bad)
			}
		}
	})
}

// The plan names the credentials that masters get, without revealing them.
func TestPlanOfCopies(t *testing.T) {
	t.Parallel()
	c := scenario.CopiedEvery(t, scenario.WithoutCA(clusters.Prod()), "6h")
	plain, before := scenario.InstalledState(t, clusters.Prod(), clusters.Prod()), scenario.WithSchedule(t, c)
	plan := func(t *testing.T, start *sim.State, c *inventory.Cluster) (seen []string, text string) {
		w := start.World(t, c)
		ctx := w.Begin(t.Context(), nil)
		sess := session.Connect(ctx, c, "", w.Dial)
		defer sess.Close()
		p, err := timers.Install().Plan(ctx, sess, nil)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range p.Steps {
			for _, change := range s.Changes {
				seen = append(seen, strings.TrimSpace(strings.Join([]string{s.Host, change.Kind, change.Name, change.Text}, " ")))
			}
		}
		all, err := json.Marshal(p)
		if err != nil {
			t.Fatal(err)
		}
		return seen, string(all)
	}
	fakeclock.Run(t, func(t *testing.T) {
		seen, text := plan(t, plain, c)
		for _, want := range []string{
			"cp-1 file " + templates.BackupCopyDir + "/1-identity-1 the keys of " + c.Spec.Backup.Copies[0].To + ", identity file of the inventory",
			"cp-2 file " + templates.BackupCopyDir + "/2-credentials the keys of s3://bucket/prefix, from " + c.Spec.Backup.Copies[1].CredentialsFile,
			"cp-3 start " + templates.ReceiveSocket,
		} {
			if !slices.Contains(seen, want) {
				t.Errorf("the plan lacks %q:\n%s", want, strings.Join(seen, "\n"))
			}
		}
		if strings.Contains(text, scenario.FakeSecretKey) || strings.Contains(text, "PRIVATE KEY") {
			t.Error("the plan shows a key")
		}
	})
	fakeclock.Run(t, func(t *testing.T) {
		seen, _ := plan(t, before, fewerCopies(c))
		if want := "cp-1 clean " + templates.BackupCopyDir + "/1-identity-1 removed: its place is no more among the copies"; !slices.Contains(seen, want) {
			t.Errorf("the plan lacks %q:\n%s", want, strings.Join(seen, "\n"))
		}
	})
}

// The refusal comes before any change.
func TestCopiesThatMastersCannotMakeAreRefused(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.CopiedEvery(t, scenario.WithoutCA(clusters.Prod()), "6h"), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	for name, change := range map[string]func(*inventory.Cluster){
		"the host key of 127.0.0.1 is not known here": func(c *inventory.Cluster) { c.Spec.Backup.Copies[0].SSH.KnownHosts = []string{"/nonexistent"} },
		"no credentials in /nonexistent":              func(c *inventory.Cluster) { c.Spec.Backup.Copies[1].CredentialsFile = "/nonexistent" },
	} {
		bad := *c
		bad.Spec.Backup.Copies = slices.Clone(c.Spec.Backup.Copies)
		change(&bad)
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, &bad)
			var conflict *failure.ConflictError
			tally, _, err := scenario.RunWorkflow(t.Context(), w, &bad, timers.Install(), nil)
			if !errors.As(err, &conflict) || !strings.Contains(conflict.Why, name) || !strings.Contains(conflict.Run, "spec.backup.copies[") || tally.Changed > 0 {
				t.Errorf("%+v, %v", tally, err)
			}
			if tally, err := scenario.ApplyAll(t.Context(), w, &bad, dirs[0], nil, nil); !errors.As(err, &conflict) || tally.Changed > 0 {
				t.Errorf("apply: %+v, %v", tally, err)
			}
		})
	}
}
