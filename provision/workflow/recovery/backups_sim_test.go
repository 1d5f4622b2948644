package recovery_test

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/workflow/recovery"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/fake/sshd"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
	"github.com/ha-install/ha-install/test/helper/snapdb"
)

// putLater writes a backup like m into a directory, an hour later and with 100 more revisions.
func putLater(t *testing.T, directory string, m backup.Manifest, edit func(*backup.Manifest), objects ...snapdb.Object) string {
	t.Helper()
	d, err := backup.In(directory, "prod").Begin(m.Time.Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	database := snapdb.DatabaseWith(t, m.Snapshot.Revision+100, objects, nil, 1)
	if m.Snapshot, err = d.WriteSnapshot(t.Context(), bytes.NewReader(snapdb.Sent(database)), nil); err != nil {
		t.Fatal(err)
	}
	m.Keys = nil
	edit(&m)
	path, err := d.Commit(m)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// planWithoutData returns the summary or the refusal of a plan, after all masters have lost their data.
func planWithoutData(t *testing.T, start *sim.State, c *inventory.Cluster, dir, backups string) (said string) {
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.MayLoseQuorum = true
		for _, ih := range c.ControlPlanes() {
			w.LoseData(ih.Name)
		}
		ctx := w.Begin(t.Context(), nil)
		s := session.Connect(ctx, scenario.WithoutCA(c), dir, w.Dial)
		defer s.Close()
		_, _, err := recovery.Plan(ctx, s, recovery.Options{Backup: snapshot.Options{Directory: backups}}, func(text string) { said = text })
		said += fmt.Sprint("\nerror: ", err)
	})
	return said
}

func TestRecoverTakesOnlyTheClustersOwnBackup(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	policy := []snapdb.Object{{Key: []byte("/registry" + backup.TrialKey), Value: []byte("a policy")}}
	elsewhere := []backup.Member{{PeerURL: "https://203.0.113.7:2380"}}
	for says, row := range map[string]struct {
		edit    func(*backup.Manifest)
		objects []snapdb.Object
		is      string
	}{
		"a trial at the same addresses": {func(*backup.Manifest) {}, policy, "from a trial restore"},
		"a trial without the mark":      {func(m *backup.Manifest) { m.Snapshot.Trial = false }, policy, "from a trial restore"},
		"a namesake":                    {func(m *backup.Manifest) { m.Members = elsewhere }, nil, "on other hosts"},
	} {
		t.Run(says, func(t *testing.T) {
			backups := t.TempDir()
			other := putLater(t, backups, backup.Read(from).Manifest, func(m *backup.Manifest) { m.ClusterID++; row.edit(m) }, row.objects...)
			if said := planWithoutData(t, start, c, dirs[0], backups); row.objects != nil && !strings.Contains(said, "left out "+other) {
				t.Errorf("with no other backup:\n%s", said)
			}
			own := filepath.Join(backups, "prod", filepath.Base(from))
			if err := os.CopyFS(own, os.DirFS(from)); err != nil {
				t.Fatal(err)
			}
			said := planWithoutData(t, start, c, dirs[0], backups)
			for _, want := range []string{"backup   " + own, "choice   it is from", "not      " + other, row.is, "error: <nil>"} {
				if !strings.Contains(said, want) {
					t.Errorf("the plan lacks %q:\n%s", want, said)
				}
			}
		})
	}
}

func TestRecoverFindsTheNewestBackupAtADestinationWithoutALog(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, from := scenario.BackedUpCluster(t, c, dirs[0])
	server, there, backups := sshd.New(t, sshd.Options{}), t.TempDir(), filepath.Dir(filepath.Dir(from))
	newer := putLater(t, there, backup.Read(from).Manifest, func(*backup.Manifest) {})
	c.Spec.Backup.Log = false
	c.Spec.Backup.Copies = []inventory.BackupCopy{{
		To:  fmt.Sprintf("sftp://backup@%s:%d%s", server.Host(), server.Port(), there),
		SSH: inventory.SSH{KnownHosts: []string{server.KnownHosts(t)}, IdentityFiles: []string{server.KeyFile}, Agent: new(false)},
	}}
	if said := planWithoutData(t, start, c, dirs[0], backups); !strings.Contains(said, "backup   "+filepath.Join(backups, "prod", filepath.Base(newer))) {
		t.Error(said)
	}
}

func TestRecoverAsksADestinationOnceAndOnlyIfItMatters(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	for _, n := range []string{"4", "5"} {
		address := "198.51.100.2" + n
		c.Spec.Hosts = append(c.Spec.Hosts, inventory.Host{Name: "cp-" + n, Role: inventory.RoleControlPlane, Address: address, InternalAddress: address})
	}
	start := scenario.BuildState(t, c, func(t *testing.T, w *sim.World) { scenario.MustApply(t, w, c, dirs[0]) })
	var requests atomic.Int64
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.Header().Set("Connection", "close") // an open one would stop the fake clock
		w.WriteHeader(http.StatusForbidden)
	}))
	defer bucket.Close()
	credentials := filepath.Join(t.TempDir(), "credentials")
	if err := os.WriteFile(credentials, []byte("[default]\naws_access_key_id = somebody\naws_secret_access_key = anything-at-all\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	asking := scenario.WithoutCA(c)
	asking.Spec.Backup.Log = true
	asking.Spec.Backup.Copies = []inventory.BackupCopy{{To: "s3://backups", Endpoint: bucket.URL, Region: "us-east-1", CredentialsFile: credentials}}
	run := func(t *testing.T, w *sim.World, dial session.Dial, lost ...string) string {
		requests.Store(0)
		var said []string
		say := func(e phase.Event) { said = append(said, e.Message) }
		if _, err := scenario.RecoverAll(t.Context(), w, asking, dirs[0], dial, recovery.Options{Lost: lost}, nil, say); err != nil {
			t.Error(err)
		}
		return strings.Join(said, "\n")
	}
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow, w.MayLoseQuorum = true, true
		for _, ih := range c.ControlPlanes() {
			w.Host(ih.Name).Units["kubelet.service"].Active = false
		}
		if said := run(t, w, w.Dial); requests.Load() != 0 {
			t.Errorf("members that were only stopped: %d requests\n%s", requests.Load(), said)
		}
	})
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow, w.MayLoseQuorum = true, true
		scenario.LoseMasters(w, "cp-3", "cp-4", "cp-5")
		w.Reboot("cp-2")
		said := run(t, w, scenario.DialOnlyMasters(w, "cp-1", "cp-2"), "cp-3", "cp-4", "cp-5")
		looks := strings.Count(said, "way      survivor")
		if requests.Load() != 1 || looks < 2 || strings.Count(said, "s3://backups was not read") != looks {
			t.Errorf("%d requests in %d looks\n%s", requests.Load(), looks, said)
		}
		if strings.Contains(said, "masters:///var/lib/ha-install/backups on") {
			t.Errorf("the masters' logs were listed, although the survivor has all:\n%s", said)
		}
	})
}

// Two of the three members that answer are of the old history.
func TestTheRecoveredHistoryCountsWhileOldMastersRun(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := twoLost(t, c, dirs[0])
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		w.Slow = true
		logged := scenario.WithoutCA(c)
		logged.Spec.Backup.Log = true
		look := func(dial session.Dial) snapshot.Seen {
			ctx := w.Begin(t.Context(), nil)
			s := session.ConnectAsync(ctx, logged, dirs[0], dial)
			defer s.Close()
			return snapshot.Look(ctx, s)
		}
		survivor := scenario.DialOnlyMasters(w, "cp-1")
		old := look(survivor)
		if old.Lineage.ClusterID == 0 || old.Live != nil || old.NotLive == nil {
			t.Errorf("without quorum: %+v", old)
		}
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], survivor, scenario.OnlyCP1Survives, nil, nil); err != nil {
			t.Fatal(err)
		}
		recovered := look(survivor)
		if recovered.Live == nil || recovered.Live.ClusterID != recovered.Lineage.ClusterID || recovered.Live.ClusterID == old.Lineage.ClusterID {
			t.Fatalf("before %+v, after %+v", old, recovered)
		}
		powerOn(w, "cp-2", "cp-3")
		split := look(w.Dial).Lineage
		if split.ClusterID != recovered.Lineage.ClusterID || split.Standing(backup.Manifest{ClusterID: old.Lineage.ClusterID}) != snapshot.Former {
			t.Errorf("%+v, want the cluster %s", split, recovered.Lineage.ClusterID)
		}
	})
}
