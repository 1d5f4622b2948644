//go:build e2e

package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/boot"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/workflow/drill/probe"
)

// backups takes and verifies a backup under write load. It then tries a leader change, a kill,
// a full disk and a damaged snapshot.
func backups(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, time.Minute)
	id, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	dir, identity := t.TempDir(), filepath.Join(t.TempDir(), "identity")
	if err := os.WriteFile(identity, []byte(id.String()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	create := []string{"backup", "create", "-o", "json", "--directory", dir, "--recipient", id.Recipient().String(), path}

	ps := startProbes(t, kubeconfigOf(t, path), func(c *probe.Config) { c.Rate = plannedRate() })
	r := ha(t, create...)
	ps.await(t, 20, 30*time.Second)
	for _, report := range ps.stop(t, "backup under load") {
		if n := len(report.Failures); n > 0 {
			t.Errorf("%d requests failed while a backup was taken", n)
		}
	}
	r.want(t, 0)
	made := backedUp(t, r)
	m := made.Manifest
	t.Logf("backup of %s, revision %d, %d keys, from %s in %s (whole command %s)", units.Bytes(m.Snapshot.Bytes), m.Snapshot.Revision, m.Snapshot.Keys, m.From, m.Took, r.took.Round(time.Millisecond))
	leader, _ := statusOf(t, path)
	if m.From == leader.Quorum.Leader || m.Leader || !m.Quorum || m.Snapshot.Hash == nil || !strings.HasPrefix(m.KubernetesVersion, "v1.") {
		t.Errorf("%+v; etcd's leader is %s", m, leader.Quorum.Leader)
	}
	verify := []string{"backup", "verify", "--identity", identity, "--directory", dir, path}
	if r := ha(t, verify...); r.code != 0 || !strings.Contains(r.stdout, "secrets decrypted, CA matches") {
		t.Errorf("exit %d\n%s", r.code, r.tail())
	}

	t.Run("copies on masters", func(t *testing.T) { copiesOnMasters(t, made, dir, path) })
	t.Run("booted", func(t *testing.T) { booted(t, append(verify, "--boot", "-o", "json")) })
	t.Run("fault 36: the leader changes", func(t *testing.T) { leaderChanges(t, path) })
	t.Run("fault 36: killed", func(t *testing.T) {
		r := haWatched(t, func(line string) bool {
			return strings.Contains(line, `"started"`) && strings.Contains(line, `"snapshot"`)
		}, create...)
		left, err := filepath.Glob(filepath.Join(dir, clusterName, ".*.part"))
		if r.code != -1 || err != nil || len(left) != 1 {
			t.Fatalf("exit %d, left %v, %v\n%s", r.code, left, err, r.tail())
		}
		again := ha(t, create...)
		again.want(t, 0)
		if !strings.Contains(again.stdout, "removed "+left[0]) {
			t.Errorf("the run does not report removing the killed run's files:\n%s", again.tail())
		}
		if left, err := filepath.Glob(filepath.Join(dir, clusterName, ".*")); err != nil || len(left) > 0 {
			t.Errorf("left behind: %v, %v", left, err)
		}
	})
	t.Run("fault 36: the target's disk is full", func(t *testing.T) {
		small := t.TempDir()
		if err := syscall.Mount("tmpfs", small, "tmpfs", 0, "size=1m"); err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := syscall.Unmount(small, 0); err != nil {
				t.Error(err)
			}
		}()
		ha(t, "backup", "create", "--directory", small, path).want(t, 1, "not enough space for a backup in "+small, "earlier backups are unchanged")
		if left, err := filepath.Glob(filepath.Join(small, clusterName, "*")); err != nil || len(left) > 0 {
			t.Errorf("left behind: %v, %v", left, err)
		}
	})
	t.Run("damaged", func(t *testing.T) { damaged(t, made, path, dir, verify) })
}

// leaderChanges pauses the program during a snapshot transfer and moves leadership to each
// member in turn, including the snapshot's source.
func leaderChanges(t *testing.T, path string) {
	store, members := t.TempDir(), listedMembers(t)
	s, _ := statusOf(t, path)
	leader, came := s.Quorum.Leader, int64(0)
	r := haActing(t, func(line string, program *os.Process) {
		var e event
		if json.Unmarshal([]byte(line), &e) != nil || e.Kind != "started" || e.Phase != "snapshot" {
			return
		}
		for began := time.Now(); came == 0 && time.Since(began) < 15*time.Second; time.Sleep(100 * time.Microsecond) {
			came = partOfSnapshot(store)
		}
		program.Signal(syscall.SIGSTOP)
		defer program.Signal(syscall.SIGCONT)
		came = partOfSnapshot(store)
		for _, m := range members {
			if m.name != leader {
				etcdctl(t, leader, "move-leader", m.id)
				leader = m.name
			}
		}
	}, "backup", "create", "-o", "json", "--directory", store, path)
	r.want(t, 0)
	made := backedUp(t, r)
	t.Logf("the leader changed when %s of %s had come from %s", units.Bytes(came), units.Bytes(made.Manifest.Snapshot.Bytes), made.Manifest.From)
	if came == 0 {
		t.Error("no snapshot transfer was observed")
	}
	ha(t, "backup", "verify", made.Path).want(t, 0)
	if left, err := filepath.Glob(filepath.Join(store, clusterName, ".*")); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// partOfSnapshot returns how many bytes of a snapshot have reached the backup directory.
func partOfSnapshot(store string) int64 {
	files, _ := filepath.Glob(filepath.Join(store, clusterName, ".*.part", backup.SnapshotFile+".part"))
	for _, file := range files {
		if info, err := os.Stat(file); err == nil {
			return info.Size()
		}
	}
	return 0
}

// damaged flips a bit. Verify must report it, even without an inventory, and prune must not
// count the damaged backup as kept.
func damaged(t *testing.T, made backedUpAs, path, dir string, verify []string) {
	file := filepath.Join(made.Path, backup.SnapshotFile)
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/2] ^= 1
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	r := ha(t, "backup", "verify", made.Path)
	if r.code != 15 || !strings.Contains(r.stdout, "DAMAGED") || !strings.Contains(r.stdout, string(backup.SnapshotAltered)) {
		t.Errorf("exit %d\n%s", r.code, r.tail())
	}
	if r := ha(t, append(verify, "--all", "-o", "json")...); r.code != 15 || strings.Count(r.stdout, `"whole": true`) != 1 || strings.Count(r.stdout, `"whole": false`) != 1 {
		t.Errorf("exit %d\n%s", r.code, r.tail())
	}
	r = ha(t, "backup", "prune", "--keep", "1", "--directory", dir, path)
	if left, err := filepath.Glob(filepath.Join(dir, clusterName, "*")); r.code != 0 || err != nil || len(left) != 1 || left[0] == made.Path {
		t.Errorf("exit %d, left %v, %v\n%s", r.code, left, err, r.tail())
	}
	ha(t, verify...).want(t, 0)
}

// backedUpAs is the backup that `backup create -o json` reports.
type backedUpAs struct {
	Path     string
	Manifest backup.Manifest
}

func backedUp(t *testing.T, r result) backedUpAs {
	t.Helper()
	for line := range strings.Lines(r.stdout) {
		var e struct{ Data struct{ Backup *backedUpAs } }
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if e.Data.Backup != nil {
			return *e.Data.Backup
		}
	}
	t.Fatalf("no event reports the backup\n%s", r.tail())
	return backedUpAs{}
}

// copiesOnMasters copies a backup to every master and fetches it again.
func copiesOnMasters(t *testing.T, made backedUpAs, dir, path string) {
	const place = "masters:///tmp/ha-install-backups-e2e"
	name := filepath.Base(made.Path)
	r := ha(t, "backup", "copy", "--directory", dir, "--copy-to", place, path, name)
	r.want(t, 0)
	if n := strings.Count(r.stdout, "sent and read back"); n != 3 {
		t.Errorf("%d copies were made, want 3\n%s", n, r.tail())
	}
	elsewhere := t.TempDir()
	ha(t, "backup", "fetch", "--directory", elsewhere, path, place+"/"+clusterName+"/"+name).want(t, 0)
	if e := backup.Read(filepath.Join(elsewhere, clusterName, name)); e.Err != nil || e.Manifest.Digest != made.Manifest.Digest {
		t.Errorf("%+v", e)
	}
}

// booted boots the backup on this machine and checks that it holds the cluster's objects.
func booted(t *testing.T, args []string) {
	r := ha(t, args...)
	r.want(t, 0)
	var told struct{ Boot boot.Result }
	if err := json.Unmarshal([]byte(r.stdout), &told); err != nil {
		t.Fatalf("%v\n%s", err, r.tail())
	}
	seen := map[string]int64{}
	for _, k := range told.Boot.Kinds {
		seen[k.Resource] = k.Objects
	}
	t.Logf("booted in %s (restored in %s, ready %s later): %d objects", told.Boot.Took, told.Boot.Restore, told.Boot.Ready, told.Boot.Objects)
	if seen["nodes"] < 4 || seen["pods"] == 0 || len(told.Boot.Unread) > 0 {
		t.Errorf("%+v", told.Boot)
	}
}
