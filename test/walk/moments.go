package walk

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// moment is what the tenant knows when a write is acknowledged.
type moment struct {
	cluster  string // the token of the restore that has made it
	revision string
	time     string // a little later, and before the next write
	writes   []string
}

const latest = "latest"

// toMoment reports whether a move restores with --at.
func (m Move) toMoment() bool { return m.What == "restore" && m.Item%2 == 1 }

// KeepLog turns the log of changes on, and takes the backup from which it begins.
func (o *Operator) KeepLog() {
	o.note("# the masters keep a log of changes")
	o.World.KeepLog(scenario.BackupsIn(o.World).Directory)
	o.logs = true
	o.Backup()
	o.newest = ""
}

func (o *Operator) noteMoment() {
	if !o.logs {
		return
	}
	now := moment{cluster: o.cluster(), writes: o.books.clusters[o.cluster()], revision: fmt.Sprint(o.World.Revision())}
	now.time = time.Now().Add(settle / 2).UTC().Format(time.RFC3339)
	o.books.moments = append(o.books.moments, now)
}

// restoreMoment names an earlier write by its time or its revision, or asks for the newest. Only a time can name one
// from before a restore, because a simulated restore neither raises the revisions nor compacts them.
func restoreMoment(o *Operator, m Move) string {
	o.pause()
	all := o.books.moments
	chosen := all[m.Which%len(all)]
	at := chosen.time
	switch form := m.Item / 2 % 3; {
	case form == 1 && chosen.cluster == o.cluster():
		at = chosen.revision
	case form == 2 && all[len(all)-1].cluster == o.cluster():
		at = latest
	}
	return "ha-install restore --again --at " + at + " INVENTORY"
}

// writesAt returns what the cluster held at the moment that a value of --at names.
func (b books) writesAt(at string) []string {
	for _, m := range slices.Backward(b.moments) {
		if at == latest || at == m.revision || at == m.time {
			return m.writes
		}
	}
	return nil
}

// readFirstLog has the product make its decompressor outside a fake clock. All walks share that, and a channel that
// is made under one fake clock cannot be used under another.
func readFirstLog(t *testing.T) {
	dir, c := t.TempDir(), &inventory.Cluster{}
	c.Metadata.Name = "first"
	if err := sim.WriteSegment(filepath.Join(dir, c.Metadata.Name), "1-1", 1, 1, time.Now()); err != nil {
		t.Fatal(err)
	}
	log, err := snapshot.OpenLog(t.Context(), &session.Session{Cluster: c}, snapshot.LogOptions{Directory: dir, Tell: func(text string) { t.Error(text) }})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	_, _ = log.BackupAt(t.Context(), snapshot.Moment{Time: time.Now().Add(-time.Minute)}, dir) // it reads the file, and finds no backup
}
