package restore_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
	"github.com/ha-install/ha-install/test/helper/snapdb"
)

func TestSnapshotFillsQuota(t *testing.T) {
	const mega = 1 << 20
	t.Parallel()
	c := clusters.Prod()
	snapshot := func(full ...uint64) string {
		file := filepath.Join(t.TempDir(), "snapshot.db")
		if err := os.WriteFile(file, snapdb.Sent(snapdb.DatabaseWith(t, 5, nil, full, 0xa1)), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	for _, test := range []struct {
		says        string
		size, quota int64
		file        string
		want        bool
	}{
		{"small, and no alarm", mega, 32 * mega, snapshot(), false},
		{"an alarm of a former member", mega, 32 * mega, snapshot(0xa1), true},
		{"as large as the quota", 32 * mega, 32 * mega, snapshot(), true},
		{"the same, with a larger quota", 32 * mega, 64 * mega, snapshot(), false},
	} {
		got, err := restore.SnapshotFillsQuota(scenario.WithQuota(c, test.quota), etcddata.Source{File: test.file, Size: test.size})
		if got != test.want || err != nil {
			t.Errorf("%s: %v, error %v", test.says, got, err)
		}
	}
}

// fullAndLost backs up a cluster at its quota, then loses all its hosts.
func fullAndLost(t *testing.T, dir string, kept int64) scenario.LostCluster {
	t.Helper()
	return scenario.LoseAll(t, clusters.Prod(), dir, func(w *sim.World) { w.Bloat(33*scenario.MiB, 33*scenario.MiB, kept, 32*scenario.MiB, "cp-2") })
}

func TestRestoreOfAFullDatabaseOntoOtherHostsStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.WithQuota(scenario.NewHostsCluster(t), 32*scenario.MiB), scenario.BaseDirs(t)
	lost := fullAndLost(t, dirs[0], 5*scenario.MiB)
	f := scenario.Workflow{
		Name: "restore of a full database onto other hosts", Cluster: c, Start: lost.Onto(t, c),
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := scenario.RestoreAll(ctx, w, c, dirs[0], lost.Options, cut, nil)
			return err
		},
		Wrong: func(w *sim.World) string {
			return strings.TrimSpace(lost.NotRestored(w, c) + " " + scenario.SpaceNotFreed(w))
		},
		About: scenario.NotTheLock,
	}
	f.Everywhere(t)
}

// The restore fails before kubeadm would time out, and resumes with a larger quota.
func TestRestoreToNewHostsAboveQuota(t *testing.T) {
	t.Parallel()
	c, dirs := scenario.NewHostsCluster(t), scenario.BaseDirs(t)
	lost := fullAndLost(t, dirs[0], 33*scenario.MiB)
	start := lost.Onto(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		for range 2 {
			_, err := scenario.RestoreAll(t.Context(), w, scenario.WithQuota(c, 32*scenario.MiB), dirs[0], lost.Options, nil, nil)
			var refused *quorum.Error
			if !errors.As(err, &refused) || !strings.Contains(refused.Run, "raise quota-backend-bytes in the inventory") {
				t.Fatalf("error %v", err)
			}
		}
		larger := scenario.WithQuota(c, 64*scenario.MiB)
		if _, err := scenario.RestoreAll(t.Context(), w, larger, dirs[0], lost.Options, nil, nil); err != nil {
			t.Fatalf("with a larger quota: %v", err)
		}
		if bad := append(w.Violations(), lost.NotRestored(w, larger)); strings.Join(bad, "") != "" || w.Alarms() != 0 {
			t.Errorf("%q, %d alarms", bad, w.Alarms())
		}
	})
}
