package etcdtest

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

func TestMastersThatCannotReachEachOtherEachTakeOneBackup(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	c.Ready(c.Connect())
	c.history(t, false)
	s := scheduleOf(t, c)
	s.now = s.now.Add(s.every / 2) // past the grace times
	for name := range s.of {
		s.hear(name, false)
	}
	for range 4 {
		for name := range s.of {
			if outcome, err := s.take(name); err != nil {
				t.Fatalf("%s: %q, %v", name, outcome, err)
			}
		}
		s.now = s.now.Add(5 * time.Minute)
	}
	for name := range s.of {
		if own := s.backupNames(name); len(own) != 1 {
			t.Errorf("%s has %q", name, own)
		}
	}
}

func TestBackupsUnderFormerCAsExpire(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	m := c.Connect()
	v := c.Ready(m)
	c.history(t, false)
	s := copiesOf(t, c, sshd.New(t, sshd.Options{}))
	marker := `{"cluster":"prod","caSHA256":"` + s.ca + `","formerCAs":"old"}`
	putFiles(t, s.of["cp-1"].Root, map[string][]byte{"/var/lib/ha-install/cluster.json": []byte(marker)})
	for _, dir := range []string{s.of["cp-1"].Config.Directory, s.at} {
		takeAs(t, c, m, dir, time.Now().Add(-time.Hour), func(m *backup.Manifest) { m.ClusterID, m.CASHA256, m.Scheduled = v.ClusterID, "old", true })
	}
	want := s.makeTwo()
	if onMaster, onServer := s.backupNames("cp-1"), s.onServer(); !slices.Equal(onMaster, want) || !slices.Equal(onServer, want) {
		t.Errorf("the master keeps %q and the server %q, want %q", onMaster, onServer, want)
	}
}

func TestADestinationGetsAnOlderBackupAgain(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	c.Ready(c.Connect())
	c.history(t, false)
	s := copiesOf(t, c, sshd.New(t, sshd.Options{}))
	want := s.makeTwo()
	if err := os.RemoveAll(filepath.Join(s.at, "prod", want[1])); err != nil {
		t.Fatal(err)
	}
	s.now = s.now.Add(3 * s.of["cp-1"].Config.Tick())
	if _, err := s.take("cp-1"); err != nil || !slices.Equal(s.onServer(), want) {
		t.Errorf("the server has %q, want %q: %v", s.onServer(), want, err)
	}
}

// makeTwo returns the names of two new backups of cp-1, newest first.
func (s *copied) makeTwo() (names []string) {
	s.t.Helper()
	for range 2 {
		name, err := s.makes("cp-1")
		if err != nil {
			s.t.Fatal(err)
		}
		names = slices.Insert(names, 0, name)
	}
	return names
}
