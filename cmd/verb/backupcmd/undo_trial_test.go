package backupcmd

import (
	"bytes"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/test/helper/snapdb"
)

// The trial ran at production's addresses, in a network of its own, and its backup is the newest on this machine.
func TestADeletionIsNotLookedForInATrialsBackup(t *testing.T) {
	t.Parallel()
	p := pastOf(t, time.Hour)
	own := p.backUp()
	draft, err := backup.In(p.dir, "prod").Begin(time.Now())
	p.check(err)
	defer draft.Close()
	policy := []snapdb.Object{{Key: []byte("/registry" + backup.TrialKey), Value: []byte("a policy")}}
	m := backup.Manifest{Cluster: "prod", ClusterID: 2}
	m.Snapshot, err = draft.WriteSnapshot(t.Context(), bytes.NewReader(snapdb.Sent(snapdb.DatabaseWith(t, 200, policy, nil, 1))), nil)
	p.check(err)
	_, err = draft.Commit(m)
	p.check(err)

	var searched []string
	for s, err := range p.search(ObjectFlags{}).savedHistories(t.Context(), func(backup.Manifest) bool { return true }) {
		p.check(err)
		searched = append(searched, s.name)
	}
	if !slices.Equal(searched, []string{"the history in the backup " + filepath.Base(own)}) {
		t.Errorf("it has searched %q", searched)
	}
}
