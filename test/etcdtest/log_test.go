package etcdtest

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

var logSeed = flag.Uint64("log-seed", 1, "the seed of the random writes and faults for the log of changes")

// recorded is a random history, with the log that three masters have kept of it.
type recorded struct {
	*recorders
	dir         string // has the backups
	first, last backup.Entry
	truths      []truth // from the first backup's history on
}

// recordRandomly kills members and recorders, and compacts behind their backs. One master is always sound.
func recordRandomly(t *testing.T, c *Cluster, seed uint64) recorded {
	m := c.Connect()
	c.Ready(m)
	r := recorded{recorders: recordersOf(scheduleOf(t, c)), dir: t.TempDir()}
	w := writerOn(t, c, c.Members[0], seed)
	backUp := func() backup.Entry {
		c.Ready(m)
		path, _ := take(t, c, m, r.dir)
		return backup.Read(path)
	}
	w.changes(20)
	r.truths = append(r.truths, w.truth())
	w.changes(20)
	r.first = backUp()
	r.start("cp-1", "cp-2", "cp-3")
	for round := range 9 {
		victim, sound := c.Members[round%3], c.Members[(round+1+w.random.IntN(2))%3]
		w.client.SetEndpoints(sound.ClientURL)
		killed := w.random.IntN(3) == 0
		if killed {
			victim.Stop()
			if _, err := w.client.Get(bg, "/stays"); err != nil { // outlasts an election
				t.Log(err)
			}
		} else {
			r.stop(victim.Name)
		}
		for range 3 {
			w.changes(1 + w.random.IntN(25))
			r.truths = append(r.truths, w.truth())
		}
		now := w.truth().hash
		if at := now.Revision - w.random.Int64N(2)*w.random.Int64N(10); w.random.IntN(3) > 0 && at > now.CompactRevision {
			r.awaitSaved(sound.Name, now.Revision)
			w.compact(at)
			r.truths = append(r.truths, w.truth())
		}
		if !killed {
			r.start(victim.Name)
		} else if err := victim.Restart(); err != nil {
			t.Fatal(err)
		}
		c.Ready(m)
	}
	r.last = backUp()
	// A recorder that catches up with these gets them in fragments.
	big := strings.Repeat(w.value(), 1<<20)[:700<<10]
	r.stopAll()
	for i := range 3 {
		if _, err := w.client.Txn(bg).Then(clientv3.OpPut(fmt.Sprint("/big/a", i), big), clientv3.OpPut(fmt.Sprint("/big/b", i), big)).Commit(); err != nil {
			t.Fatal(err)
		}
	}
	lease, err := w.client.Grant(bg, 3600)
	if err == nil {
		_, err = w.client.Txn(bg).Then(clientv3.OpDelete("/big/", clientv3.WithPrefix()), clientv3.OpPut("/leased", "x", clientv3.WithLease(lease.ID))).Commit()
	}
	if err != nil {
		t.Fatal(err)
	}
	r.truths = append(r.truths, w.truth())
	r.start("cp-2")
	r.awaitSaved("cp-2", w.truth().hash.Revision)
	r.stopAll()
	return r
}

func TestTheLogGivesEtcdsOwnHash(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	r := recordRandomly(t, c, *logSeed)
	files := r.files()
	putFiles(t, r.dir, files)
	var told []string
	l := openLog(t, r.dir, "", &told)
	for _, want := range r.truths {
		e, err := l.BackupAt(bg, snapshot.Moment{Revision: want.hash.Revision}, t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		if diff := want.differs(e); diff != "" {
			t.Errorf("revision %d: %s", want.hash.Revision, diff)
		}
		to := backup.Target{Revision: want.hash.Revision, Hash: &want.hash, Later: func(visit func(backup.Record) error) error {
			return l.Changes(bg, r.first.Manifest.Snapshot.Revision+1, want.hash.Revision, func(rec backup.Record, _ time.Time) error { return visit(rec) })
		}}
		if _, err := backup.In(t.TempDir(), "prod").Derive(bg, r.first, to); err != nil {
			t.Errorf("with the history since %d: %v", want.hash.CompactRevision, err)
		}
		want.hash.Sum++
		if _, err := backup.In(t.TempDir(), "prod").Derive(bg, r.first, to); !errors.Is(err, backup.ErrHashDiffers) {
			t.Errorf("with a wrong hash: %v", err)
		}
	}
	if proof, err := l.Prove(bg); err != nil || !strings.Contains(proof, "hash of the backup "+filepath.Base(r.last.Path)) {
		t.Errorf("a backup and the log must give the next backup's hash: %q, %v", proof, err)
	}
	if warnings := strings.Join(told, "\n"); strings.Contains(warnings, "warning") {
		t.Errorf("a whole log: %s", warnings)
	}
	newest := r.latestTwice(t, l)
	foreign := r.recordAnotherInstall(t, c)
	r.damageRandomly(t, files, foreign)
	r.restore(t, c, newest)
}

// latestTwice checks that a second run gets the same snapshot, by which a restore knows that it is resumed or done.
func (r recorded) latestTwice(t *testing.T, l *snapshot.Log) backup.Entry {
	one, err := l.BackupAt(bg, snapshot.Moment{Latest: true}, t.TempDir())
	again, second := l.BackupAt(bg, snapshot.Moment{Latest: true}, t.TempDir())
	if err != nil || second != nil {
		t.Fatal(err, second)
	}
	m := one.Manifest
	if diff := r.truths[len(r.truths)-1].differs(one); diff != "" || m.Snapshot.SHA256 != again.Manifest.Snapshot.SHA256 || m.Derived.Base != filepath.Base(r.last.Path) {
		t.Errorf("latest: %s; %+v, then %+v", diff, m, again.Manifest)
	}
	if m.Snapshot.Bytes > 1<<20 {
		t.Errorf("it has %d bytes, and so the values that were deleted", m.Snapshot.Bytes)
	}
	return one
}

// recordAnotherInstall returns the files of a cluster that has the same ID and CA, and repeats the revisions.
func (r recorded) recordAnotherInstall(t *testing.T, c *Cluster) map[string][]byte {
	before := r.files()
	c.Anew("")
	c.Ready(c.Connect())
	w := writerOn(t, c, c.Members[0], *logSeed+1)
	r.start("cp-1")
	first := w.truth().hash.Revision
	r.await("cp-1", "the other history", func(s logState) bool { return s.Newest.Revision == first })
	for range 8 {
		w.changes(40)
		r.awaitSaved("cp-1", w.truth().hash.Revision)
	}
	r.stopAll()
	if aside, _ := filepath.Glob(filepath.Join(r.of["cp-1"].Config.Directory, "prod", "log", "*-.*")); len(aside) != 1 {
		t.Errorf("the former log was not moved aside: %q", aside)
	}
	foreign := r.files()
	maps.DeleteFunc(foreign, func(name string, _ []byte) bool { return before[name] != nil })
	return foreign
}

// damageRandomly checks that each result is right or refused.
func (r recorded) damageRandomly(t *testing.T, files, foreign map[string][]byte) {
	random, right, refused := rand.New(rand.NewPCG(*logSeed, 1)), 0, 0
	for round := range 40 {
		damaged := maps.Clone(files)
		for _, name := range slices.Sorted(maps.Keys(files)) {
			switch data := files[name]; random.IntN(5 + round/2) {
			case 0, 1:
				delete(damaged, name)
			case 2:
				damaged[name] = data[:random.IntN(len(data))]
			case 3:
				damaged[name] = slices.Concat(data, data)
			case 4:
				damaged[strings.Replace(name, "-/", "-.again/", 1)] = data
			}
		}
		for _, name := range slices.Sorted(maps.Keys(foreign)) {
			if random.IntN(4) == 0 {
				damaged[name] = foreign[name]
			}
		}
		dir := t.TempDir()
		putFiles(t, dir, damaged)
		var told []string
		l := openLog(t, dir, r.first.Path, &told)
		for range 3 {
			want := r.truths[random.IntN(len(r.truths)-1)]
			e, err := l.BackupAt(bg, snapshot.Moment{Revision: want.hash.Revision}, dir)
			if err != nil {
				refused++
				continue
			}
			right++
			if diff := want.differs(e); diff != "" {
				t.Errorf("round %d: %s; told %q", round, diff, told)
			}
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Fatal(err)
		}
	}
	if t.Logf("%d results are right, and %d refused", right, refused); right < 10 || refused < 10 {
		t.Error("the faults are too weak or too strong to prove anything")
	}
}

// restore has etcd itself start from a derived backup.
func (r recorded) restore(t *testing.T, c *Cluster, e backup.Entry) {
	c.Restore(t, filepath.Join(e.Path, backup.SnapshotFile), "derived")
	w := &writer{t: t, client: c.client(t)}
	w.client.SetEndpoints(c.Members[0].ClientURL)
	got, want := w.truth(), r.truths[len(r.truths)-1]
	if got.hash.Revision != want.hash.Revision+1e9 || fmt.Sprint(got.values) != fmt.Sprint(want.values) {
		t.Errorf("etcd serves revision %d with %d keys, want %d", got.hash.Revision, len(got.values), len(want.values))
	}
	leased, err := w.client.Get(bg, "/leased")
	if err != nil {
		t.Fatal(err)
	}
	life, err := w.client.TimeToLive(bg, clientv3.LeaseID(leased.Kvs[0].Lease), clientv3.WithAttachedKeys())
	if err != nil || life.GrantedTTL != 60 || len(life.Keys) != 1 {
		t.Errorf("a key whose lease came after the backup must still expire: %+v, %v", life, err)
	}
}
