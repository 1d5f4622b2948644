package etcdtest

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// A database that is too large for a hash is compared by its keys.
func TestAProofComparesTheReplayWithTheRunningCluster(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	m := c.Connect()
	c.Ready(m)
	r, w := recordersOf(scheduleOf(t, c)), writerOn(t, c, c.Members[0], 1)
	dir := r.of["cp-1"].Config.Directory
	r.start("cp-1")
	r.awaitSaved("cp-1", w.truth().hash.Revision)
	take(t, c, m, dir)
	w.changes(40)
	for i := range 600 { // more than one page of keys
		if _, err := w.client.Put(bg, fmt.Sprint("/many/", i), "x"); err != nil {
			t.Fatal(err)
		}
	}
	r.awaitSaved("cp-1", w.truth().hash.Revision)
	w.compact(w.truth().hash.Revision - 5)
	look := func(hashUpTo int64) *snapshot.Live {
		live, err := snapshot.ReadLive(bg, m, m.Probe(bg, etcd.Options{ReadOnly: true, Inputs: true, Hash: true, HashUpTo: hashUpTo}))
		if err != nil {
			t.Fatal(err)
		}
		return live
	}
	prove := func(live *snapshot.Live) (snapshot.PlaceProof, error) {
		o := snapshot.ProofOptions{Log: true, Live: live}
		o.Directory, o.Tell = t.TempDir(), func(text string) { t.Log(text) }
		return snapshot.ProvePlace(bg, "prod", []snapshot.Location{snapshot.InDirectory("cp-1", dir)}, o)
	}
	small, large := look(etcd.LiveHashLimit), look(1)
	w.changes(20)
	r.awaitSaved("cp-1", w.truth().hash.Revision)
	for want, live := range map[string]*snapshot.Live{"give the hash": small, "give the keys": large} {
		proof, err := prove(live)
		if err != nil || !strings.Contains(proof.Compared, want) {
			t.Fatalf("%q, %v; want %q", proof.Compared, err, want)
		}
		if diff := w.truth().differs(proof.Backup); diff != "" {
			t.Error(diff)
		}
	}
	large.Keys["/many/599"]--
	if _, err := prove(large); !errors.Is(err, backup.ErrHashDiffers) {
		t.Errorf("a key with another revision: %v", err)
	}
	r.stopAll()
	w.changes(20)
	if _, err := prove(look(etcd.LiveHashLimit)); !strings.Contains(fmt.Sprint(err), "its log has stopped") {
		t.Errorf("without a recorder: %v", err)
	}
}
