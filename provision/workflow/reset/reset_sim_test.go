package reset_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/reset"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// touchedHosts lists the hosts that a refused reset has changed.
func touchedHosts(w *sim.World, c *inventory.Cluster) string {
	var bad []string
	for _, ih := range c.Spec.Hosts {
		if h := w.Host(ih.Name); len(h.Aside) > 0 || len(h.Files[layout.MarkerFile].Content) == 0 || ih.Role != inventory.RoleLoadBalancer && !h.Units["kubelet.service"].Active {
			bad = append(bad, ih.Name+" was touched")
		}
	}
	return strings.Join(bad, "; ")
}

func TestResetTakesABackupFirst(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	seal, identity := scenario.NewSeal(t)
	notADirectory := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(notADirectory, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	interrupted := func(w *sim.World) {
		w.Host("cp-1").Put(layout.MarkerFile, 0o644, `{"cluster":"prod","established":true,"takenDown":"yesterday by ops@desk, after a backup to /b"}`)
	}
	full := func(int64) error { return &backup.LocalError{Err: &backup.SpaceError{Dir: "/backups"}} }
	for _, row := range []struct {
		name    string
		o       reset.Options
		mute    []string // masters whose etcd is dead
		before  func(*sim.World)
		backups int
		keyless bool   // the backup holds no keys
		says    string // the run, or its error
		stops   bool
		wipes   bool // the masters keep no keys and no data
	}{
		{name: "a healthy cluster", backups: 1, says: "PASS", wipes: true},
		{name: "one of three masters has its etcd", mute: []string{"cp-1", "cp-3"}, backups: 1, says: "WITHOUT QUORUM"},
		{name: "no master has its etcd", mute: []string{"cp-1", "cp-2", "cp-3"}, says: "no member can serve a snapshot, so the current data has no backup"},
		{name: "no local free space", o: reset.Options{Backup: snapshot.Options{Room: full}}, says: "--no-backup to reset without a backup", stops: true},
		{name: "no local free space and no quorum", o: reset.Options{Backup: snapshot.Options{Room: full}}, mute: []string{"cp-1", "cp-3"}, says: "nothing was taken down", stops: true},
		{name: "no local directory", o: reset.Options{Backup: snapshot.Options{Directory: notADirectory}}, says: "--no-backup to reset without a backup", stops: true},
		{name: "all certificates have expired, so etcd cannot be queried", before: scenario.ExpireCertificates, says: "ha-install certs renew", stops: true},
		{name: "two masters have different keys", before: func(w *sim.World) {
			w.Host("cp-2").Put(templates.EncryptionConfigPath, 0o600, "other")
		}, keyless: true, says: "the backup holds no keys, because reading them failed"},
		{name: "with --keep-secrets", o: reset.Options{KeepSecrets: true}, backups: 1, says: "because of --keep-secrets"},
		{name: "with --no-backup", o: reset.Options{NoBackup: true, Backup: snapshot.Options{Room: full}}, says: "because of --no-backup"},
		{name: "an earlier reset has taken a master down", before: func(w *sim.World) { interrupted(w); delete(w.Host("cp-1").Files, layout.EtcdManifest) },
			says: "of the remaining data: an earlier reset started on cp-1, yesterday by ops@desk, after a backup to /b"},
		{name: "an earlier reset stopped before it took a master down", before: interrupted, backups: 1, says: "PASS", wipes: true},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, c)
			w.Slow, w.MayLoseQuorum = true, true
			for _, name := range row.mute {
				w.Host(name).EtcdDown = true
			}
			if row.before != nil {
				row.before(w)
			}
			o, dir := row.o, t.TempDir()
			o.Backup.Seal = seal
			if o.Backup.Directory == "" {
				o.Backup.Directory = dir
			}
			said, err := scenario.ResetWith(t.Context(), w, c, o, nil)
			if text := said + fmt.Sprint(err); (err != nil) != row.stops || !strings.Contains(text, row.says) {
				t.Errorf("%s: %s", row.name, text)
			}
			bad := scenario.NotReset(w, c)
			if row.stops {
				bad = touchedHosts(w, c)
			}
			if kept := scenario.KeysAndData(w.Host("cp-3")); !row.stops && (len(kept) == 0) != row.wipes {
				t.Errorf("%s: cp-3 keeps %q", row.name, kept)
			}
			if all, err := backup.In(dir, "prod").List(); row.keyless && (len(all) != 1 || err != nil) {
				t.Errorf("%s: %d backups, %v", row.name, len(all), err)
			} else if row.keyless {
				return
			}
			if row.backups > 0 {
				bad += scenario.BackupProblems(t.Context(), dir, row.backups, identity)
			} else if all, err := backup.In(dir, "prod").List(); len(all) > 0 || err != nil && !errors.Is(err, os.ErrNotExist) {
				bad += fmt.Sprintf("%d backups, %v", len(all), err)
			}
			if bad != "" {
				t.Errorf("%s: %s", row.name, bad)
			}
		})
	}
}

// After a killed reset, the next one takes a backup only if the cluster is still intact.
func TestNoBackupOfWhatAResetHasLeft(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	f := scenario.Resetting("reset", c, scenario.InstalledState(t, c, c), dirs)
	_, _, points := f.Undisturbed(t)
	taken, left := 0, 0
	every := max(1, len(points)/(8*scenario.FaultsPerKind()))
	for i := 0; i < len(points); i += every {
		fakeclock.Run(t, func(t *testing.T) {
			w := f.World(t, points[i].State)
			w.MayLoseQuorum = true
			gone, marked := 0, 0
			for _, ih := range c.ControlPlanes() {
				files := w.Host(ih.Name).Files
				if _, ok := files[layout.EtcdManifest]; !ok {
					gone++
				}
				if strings.Contains(string(files[layout.MarkerFile].Content), "takenDown") {
					marked++
				}
			}
			o := reset.Options{Backup: snapshot.Options{Directory: t.TempDir()}}
			said, err := scenario.ResetWith(t.Context(), w, c, o, nil)
			if err != nil {
				t.Fatalf("%s: %v", points[i].Story, err)
			}
			all, err := backup.In(o.Backup.Directory, "prod").List()
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				t.Fatal(err)
			}
			switch {
			case marked == 0 && gone == 0:
				if taken++; len(all) != 1 {
					t.Errorf("%s: %d backups of an intact cluster:\n%s", points[i].Story, len(all), said)
				}
			case gone > 0:
				if left++; len(all) > 0 {
					t.Errorf("%s: a backup of what is left", points[i].Story)
				}
				if marked > 0 && !strings.Contains(said, "ops@laptop, after a backup to /") {
					t.Errorf("%s: the output does not name the earlier backup:\n%s", points[i].Story, said)
				}
			}
		})
	}
	t.Logf("of %d points: %d whole, %d taken down in part", len(points), taken, left)
	if taken == 0 || left == 0 {
		t.Errorf("whole %d times, in part %d times", taken, left)
	}
}
