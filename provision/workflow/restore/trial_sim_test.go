package restore_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/report/kubeconfig"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestATrialStaysATrial(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.NewHostsCluster(t), scenario.BaseDirs(t)
	lost := scenario.LoseAll(t, clusters.Prod(), dirs[0])
	trial, sums := lost.Options, map[string]bool{}
	for range 2 { // a resumed run must get the same snapshot
		var err error
		if trial.From, err = restore.ForTrial(t.Context(), lost.Options.From, dirs[0], backup.Expected{}); err != nil {
			t.Fatal(err)
		}
		sums[backup.Read(trial.From).Manifest.Snapshot.SHA256] = true
	}
	pods, err := backup.Records(filepath.Join(trial.From, backup.SnapshotFile), func(key string) bool { return strings.HasPrefix(key, "/registry/pods/") })
	if err != nil || len(pods) > 0 || len(sums) != 1 || !backup.Read(trial.From).Manifest.Snapshot.Trial {
		t.Fatalf("%d pods, %d different snapshots, %v", len(pods), len(sums), err)
	}
	start := lost.Onto(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], trial, nil, nil); err != nil {
			t.Fatal(err)
		}
		if bad := append(w.Violations(), lost.NotRestored(w, c)); strings.Join(bad, "") != "" {
			t.Errorf("%q", bad)
		}
		own := backup.ParseIdentity(w.Host(c.ControlPlanes()[0].Name).Files[backup.IdentityPath].Content)
		keys, err := backup.ReadKeys(filepath.Join(lost.Options.From, backup.KeysFile), trial.Openers, backup.Read(trial.From).Manifest.CASHA256, time.Now())
		if production := backup.IdentityIn(keys); err != nil || production.None() || own.None() || own.Has(production) {
			t.Errorf("the trial has the identity %v, production %v: %v", own, production, err)
		}
		s := session.Connect(t.Context(), c, dirs[0], w.Dial)
		defer s.Close()
		if login, err := kubeconfig.Admin(t.Context(), s); err != nil || login.CurrentContext != c.Metadata.Name+"-trial" {
			t.Errorf("the trial's login would replace production's: %v", err)
		}
		if _, err := scenario.RestoreAll(t.Context(), w, c, dirs[0], lost.Options, nil, nil); !strings.Contains(fmt.Sprint(err), "these masters run a trial") {
			t.Errorf("production's backup on the trial: %v", err)
		}
	})
	production := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	fakeclock.Run(t, func(t *testing.T) {
		c := scenario.WithoutCA(clusters.Prod())
		w := production.World(t, c)
		_, _, err := scenario.RunWorkflow(t.Context(), w, c, restore.Workflow(restore.Options{From: trial.From}), nil)
		if !strings.Contains(fmt.Sprint(err), "a trial can only be restored to spare hosts") {
			t.Errorf("the trial on production: %v", err)
		}
	})
}
