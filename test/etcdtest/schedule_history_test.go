package etcdtest

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

// A cluster that was restored to spare hosts has production's name, CA and destination. Only its cluster ID differs.
func TestARestoredClusterSparesTheCopiesOfItsOrigin(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	m := c.Connect()
	c.Ready(m)
	c.history(t, false)
	s := copiesOf(t, c, sshd.New(t, sshd.Options{}))
	var production []string
	for hours := range 3 {
		path, _ := takeAs(t, c, m, s.at, time.Now().Add(-time.Duration(1+hours)*time.Hour), func(m *backup.Manifest) {
			m.ClusterID, m.CASHA256, m.Scheduled = 0xbefe, s.ca, true
		})
		production = append(production, filepath.Base(path))
	}
	var own []string
	for range 3 {
		name, err := s.makes("cp-1")
		if err != nil {
			t.Fatal(err)
		}
		own = slices.Insert(own, 0, name)
	}
	if got, want := s.onServer(), slices.Concat(own[:2], production); !slices.Equal(got, want) {
		t.Errorf("the destination has %q, want %q", got, want)
	}
}
