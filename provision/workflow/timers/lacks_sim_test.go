package timers_test

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// withoutCredentials asks for both timers, of which this machine can set up only the one for renewal.
func withoutCredentials() *inventory.Cluster {
	c := renewing(scenario.BackedUpEvery(scenario.WithoutCA(clusters.Prod()), "6h"))
	c.Spec.Backup.Copies = []inventory.BackupCopy{{To: "s3://bucket/prefix", CredentialsFile: "/nonexistent"}}
	return c
}

func TestARestoreToNewHostsFinishesWithoutTheSchedulesCredentials(t *testing.T) {
	t.Parallel()
	c, dir := withoutCredentials(), scenario.BaseDirs(t)[0]
	lost := scenario.LoseAll(t, clusters.Prod(), dir)
	start := lost.Onto(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w, warned := start.World(t, c), false
		_, err := scenario.RestoreAll(t.Context(), w, c, dir, lost.Options, nil, func(e phase.Event) {
			warned = warned || strings.Contains(e.Message, "no timer for scheduled backups") && strings.Contains(e.Message, "/nonexistent")
		})
		if err != nil || !warned || lost.NotRestored(w, c) != "" || renewalTimers(w, c) != "fup,fup,fup" {
			t.Errorf("error %v, warned %t, timers %q; %s", err, warned, renewalTimers(w, c), lost.NotRestored(w, c))
		}
	})
}

func TestMastersJoinInARepairWithoutTheSchedulesCredentials(t *testing.T) {
	t.Parallel()
	c, dir := withoutCredentials(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, clusters.Prod(), clusters.Prod())
	for _, verb := range []string{"replace", "recover"} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			w.Wipe(c, "cp-3")
			var err error
			if verb == "replace" {
				_, err = scenario.ReplaceHost(t.Context(), w, c, dir, "cp-3", "", nil)
			} else {
				w.Wipe(c, "cp-2")
				var o recovery.Options
				o.Backup.Directory = t.TempDir()
				_, err = scenario.RecoverAll(t.Context(), w, c, dir, w.Dial, o, nil, nil)
			}
			if err != nil || scenario.NotJoined(w, c) != "" || w.Host("cp-3").Units[templates.BackupTimer] != nil {
				t.Errorf("%s: error %v; %s", verb, err, scenario.NotJoined(w, c))
			}
		})
	}
}

func TestApplyChangesNothingWithoutAProgramForTheSchedule(t *testing.T) {
	t.Parallel()
	c, dir := scenario.BackedUpEvery(clusters.Prod(), "6h"), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Host("cp-2").Machine = "aarch64"
		tally, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, nil)
		if err == nil || tally.Changed > 0 || !strings.Contains(err.Error(), "ha-install-linux-arm64") {
			t.Errorf("changed %d, error %v", tally.Changed, err)
		}
	})
}
