package simulated

import (
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// The timers' record says that all is well. Only the disks count.
func TestStatusAsksMastersForTheirBackups(t *testing.T) {
	t.Parallel()
	c := scenario.BackedUpEvery(scenario.WithoutCA(clusters.Prod()), "6h")
	start := scenario.WithSchedule(t, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		ctx := w.Begin(t.Context(), nil)
		collect := func() status.Status {
			sess := session.ConnectAsync(ctx, c, "", w.Dial)
			defer sess.Close()
			return status.Collect(ctx, sess)
		}
		sess := session.ConnectAsync(ctx, c, "", w.Dial)
		defer sess.Close()
		made, err := snapshot.Take(ctx, sess, snapshot.Options{Directory: t.TempDir()}, &phase.Runner{})
		if err != nil {
			t.Fatal(err)
		}
		m, dir := made.Manifest, path.Join(templates.BackupDir, "prod", path.Base(made.Path))
		state, err := json.Marshal(schedule.State{Since: m.Time.Add(-time.Hour), At: m.Time, Last: &schedule.BackupRecord{ClusterID: m.ClusterID, Time: m.Time}})
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"cp-1", "cp-3"} {
			w.Host(name).Put(templates.BackupStatePath, 0o600, string(state))
			for _, part := range m.Parts() {
				content, err := os.ReadFile(filepath.Join(made.Path, part))
				if err != nil {
					t.Fatal(err)
				}
				w.Host(name).Put(path.Join(dir, part), 0o600, string(content))
			}
		}
		st := collect()
		if b := st.Backups; b == nil || b.Newest == nil || b.Newest.Path != dir || len(b.Masters) != 3 || len(b.Places[0].Holders) != 2 || st.State != quorum.Pass {
			t.Errorf("%s %+v %q", st.State, b, st.Problems)
		}
		w.Host("cp-1").Put(path.Join(dir, backup.SnapshotFile), 0o600, "cut")
		delete(w.Host("cp-3").Files, path.Join(dir, backup.ManifestFile))
		if st = collect(); st.Backups.Newest != nil || st.State != quorum.Degraded || len(st.Causes) != 1 || st.Causes[0].Kind != "unprotected" {
			t.Errorf("%s %+v %+v", st.State, st.Backups, st.Causes)
		}
	})
}
