package provision

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/test/clusters"
	"github.com/ha-install/ha-install/test/sim"
	"github.com/ha-install/ha-install/test/snapdb"
)

func TestWhichSnapshotsLeaveNoRoom(t *testing.T) {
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
		{"an alarm of a member that is no more", mega, 32 * mega, snapshot(0xa1), true},
		{"as large as the quota", 32 * mega, 32 * mega, snapshot(), true},
		{"the same, with a larger quota", 32 * mega, 64 * mega, snapshot(), false},
	} {
		got, err := leavesNoRoom(withQuota(c, test.quota), restoreSource{file: test.file, size: test.size})
		if got != test.want || err != nil {
			t.Errorf("%s: %v, error %v", test.says, got, err)
		}
	}
}

// fullAndLost is the backup of a cluster that takes no write, and of which all is lost.
func fullAndLost(t *testing.T, dir string, kept int64) lostCluster {
	t.Helper()
	return loseAll(t, clusters.Prod(), dir, func(w *sim.World) { w.Bloat(33*mega, 33*mega, kept, 32*mega, "cp-2") })
}

func TestRestoreOfAFullDatabaseOntoOtherHostsStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := withQuota(elsewhere(t), 32*mega), baseDirs(t)
	lost := fullAndLost(t, dirs[0], 5*mega)
	f := workflow{
		name: "restore of a full database onto other hosts", c: c, start: lost.onto(t, c),
		run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			_, err := restoreAll(ctx, w, c, dirs[0], lost.o, cut, nil)
			return err
		},
		wrong: func(w *sim.World) string { return strings.TrimSpace(lost.notRehoused(w, c) + " " + withoutAlarms(w)) },
		about: notTheLock,
	}
	f.everywhere(t)
}

// TestWhatIsTooLargeForTheQuotaOfOtherHosts stops before kubeadm would wait in vain, and
// goes on with a larger quota.
func TestWhatIsTooLargeForTheQuotaOfOtherHosts(t *testing.T) {
	t.Parallel()
	c, dirs := elsewhere(t), baseDirs(t)
	lost := fullAndLost(t, dirs[0], 33*mega)
	start := lost.onto(t, c)
	bubble(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		for range 2 {
			_, err := restoreAll(t.Context(), w, withQuota(c, 32*mega), dirs[0], lost.o, nil, nil)
			var refused *etcd.QuorumError
			if !errors.As(err, &refused) || !strings.Contains(refused.Run, "raise quota-backend-bytes in the inventory") {
				t.Fatalf("error %v", err)
			}
		}
		larger := withQuota(c, 64*mega)
		if _, err := restoreAll(t.Context(), w, larger, dirs[0], lost.o, nil, nil); err != nil {
			t.Fatalf("with a larger quota: %v", err)
		}
		if bad := append(w.Broken(), lost.notRehoused(w, larger)); strings.Join(bad, "") != "" || w.Alarms() != 0 {
			t.Errorf("%q, %d alarms", bad, w.Alarms())
		}
	})
}
