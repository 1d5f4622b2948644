package etcdtest

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates"
)

// segmentInterval is a fiftieth of a real master's, and so are all times of the recorder.
const segmentInterval = 100 * time.Millisecond

// logIdentity opens what the recorders send.
var logIdentity, _ = age.GenerateHybridIdentity() // it fails only without randomness

// recorders runs the masters' recorders.
type recorders struct {
	*turns
	stops map[string]func()
	// faultyDestination is set by a test that damages it.
	faultyDestination bool
}

func recordersOf(s *turns) *recorders {
	r := &recorders{turns: s, stops: map[string]func(){}}
	for name, turn := range s.of {
		turn.Config.Log = true
		s.of[name] = turn
	}
	s.t.Cleanup(r.stopAll)
	return r
}

func (r *recorders) start(names ...string) {
	for _, name := range names {
		ctx, cancel := context.WithCancel(bg)
		ended := make(chan struct{})
		turn := r.of[name]
		turn.Config.Recipients = append(slices.Clone(turn.Config.Recipients), logIdentity.Recipient().String())
		go func() {
			defer close(ended)
			turn.Record(ctx, segmentInterval, nil, func(text string) {
				if r.t.Log(name + ": " + text); strings.Contains(text, "sftp://") && !r.faultyDestination {
					r.t.Error("the destination has no fault")
				}
			})
		}()
		r.stops[name] = func() {
			cancel()
			<-ended
		}
	}
}

func (r *recorders) stop(name string) {
	r.stops[name]()
	delete(r.stops, name)
}

func (r *recorders) stopAll() {
	for name := range r.stops {
		r.stop(name)
	}
}

// logState is what these tests read of a recorder's state.
type logState struct {
	Newest struct{ Revision int64 }
	Setup  string
	Copies []struct {
		Newest struct{ Revision int64 }
		Error  string
	}
}

// await waits until a recorder's state satisfies a condition.
func (r *recorders) await(name, what string, holds func(logState) bool) {
	r.t.Helper()
	var data []byte
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		var s logState
		data, _ = os.ReadFile(filepath.Join(r.of[name].Root, templates.LogStatePath)) // it may not exist yet
		if json.Unmarshal(data, &s) == nil && holds(s) {
			return
		}
	}
	r.t.Fatalf("%s: waited for %s: %s", name, what, data)
}

func (r *recorders) awaitSaved(name string, revision int64) {
	r.t.Helper()
	r.await(name, fmt.Sprint("revision ", revision), func(s logState) bool { return s.Newest.Revision >= revision })
}

// files returns the masters' files, by their paths below the directory of backups.
func (r *recorders) files() map[string][]byte {
	all := map[string][]byte{}
	for _, turn := range r.of {
		for _, file := range logFiles(r.t, turn.Config.Directory) {
			data, err := os.ReadFile(file)
			if err != nil {
				r.t.Fatal(err)
			}
			all[strings.TrimPrefix(file, turn.Config.Directory)] = data
		}
	}
	return all
}

// logFiles leaves out the logs that were moved aside.
func logFiles(t *testing.T, dir string) []string {
	files, err := filepath.Glob(filepath.Join(dir, "prod", "log", "*", "*", "*.log*"))
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(files, func(file string) bool {
		history := filepath.Base(filepath.Dir(filepath.Dir(file)))
		return strings.HasSuffix(file, ".part") || strings.Contains(history, ".")
	})
}

func putFiles(t *testing.T, dir string, files map[string][]byte) {
	t.Helper()
	for name, data := range files {
		if err := os.MkdirAll(filepath.Dir(dir+name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(dir+name, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// openLog opens the log and the backups in a directory, as the operator's machine does. told gets its messages.
func openLog(t *testing.T, dir, from string, told *[]string, also ...inventory.BackupCopy) *snapshot.Log {
	t.Helper()
	s := &session.Session{Cluster: &inventory.Cluster{}}
	s.Cluster.Metadata.Name = "prod"
	l, err := snapshot.OpenLog(bg, s, snapshot.LogOptions{
		Directory: dir, Also: also, From: from, Expected: backup.Expected{Openers: []age.Identity{logIdentity}},
		Tell: func(text string) { *told = append(*told, text) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l
}

// truth is what etcd said about a revision.
type truth struct {
	hash   quorum.Hash
	values map[string][]byte
	time   time.Time // at which it was the newest
}

// writer makes random changes. Only a gate writes beside it, so the revision stands still between them.
type writer struct {
	t      *testing.T
	client *clientv3.Client
	random *rand.Rand
	leases []clientv3.LeaseID
}

func (w *writer) key() string {
	return fmt.Sprintf("/registry/%d/%d", w.random.IntN(5), w.random.IntN(8))
}

func (w *writer) value() string {
	return strings.Repeat(fmt.Sprint(w.random.Uint64()), 1+w.random.IntN(40))
}

func (w *writer) change() (err error) {
	ctx, cancel := context.WithTimeout(bg, 30*time.Second)
	defer cancel()
	switch n := w.random.IntN(20); {
	case n < 9:
		_, err = w.client.Put(ctx, w.key(), w.value())
	case n < 11:
		_, err = w.client.Delete(ctx, w.key())
	case n < 12:
		_, err = w.client.Delete(ctx, w.key()[:len("/registry/0/")], clientv3.WithPrefix())
	case n < 15:
		_, err = w.client.Txn(ctx).Then(clientv3.OpPut(w.key()+"a", w.value()), clientv3.OpDelete(w.key()), clientv3.OpPut(w.key()+"b", "")).Commit()
	case n < 16 && len(w.leases) > 0:
		_, err = w.client.Revoke(ctx, w.leases[0])
		w.leases = w.leases[1:]
	case n < 18 && len(w.leases) > 0:
		_, err = w.client.Put(ctx, w.key(), w.value(), clientv3.WithLease(w.leases[w.random.IntN(len(w.leases))]))
	default:
		var granted *clientv3.LeaseGrantResponse
		if granted, err = w.client.Grant(ctx, 3600); err == nil {
			w.leases = append(w.leases, granted.ID)
		}
	}
	return err
}

func (w *writer) changes(n int) {
	w.t.Helper()
	for range n {
		if err := w.change(); err != nil {
			w.t.Fatal(err)
		}
	}
}

// truth asks the only member that the client talks to.
func (w *writer) truth() truth {
	w.t.Helper()
	all, err := w.client.Get(bg, "", clientv3.WithFromKey())
	if err != nil {
		w.t.Fatal(err)
	}
	hash, err := w.client.HashKV(bg, w.client.Endpoints()[0], 0)
	if err != nil {
		w.t.Fatal(err)
	}
	is := truth{quorum.Hash{Revision: all.Header.Revision, CompactRevision: hash.CompactRevision, Sum: hash.Hash}, map[string][]byte{}, time.Now()}
	for _, kv := range all.Kvs {
		is.values[string(kv.Key)] = kv.Value
	}
	return is
}

func (w *writer) compact(revision int64) {
	w.t.Helper()
	if _, err := w.client.Compact(bg, revision, clientv3.WithCompactPhysical()); err != nil {
		w.t.Fatal(err)
	}
}

// writerOn returns a writer that talks to one member. It begins with a key that stays, as every cluster has some.
func writerOn(t *testing.T, c *Cluster, m *Member, seed uint64) *writer {
	w := &writer{t: t, client: c.client(t), random: rand.New(rand.NewPCG(seed, 0))}
	w.client.SetEndpoints(m.ClientURL)
	if _, err := w.client.Put(bg, "/stays", w.value()); err != nil {
		t.Fatal(err)
	}
	return w
}

// differs says how a backup differs from the truth; "" if it does not.
func (want truth) differs(e backup.Entry) string {
	if r, err := backup.Verify(bg, e.Path, backup.Expected{Cluster: "prod"}); err != nil || !r.Whole {
		return fmt.Sprint(r.Damage, err)
	}
	file := filepath.Join(e.Path, backup.SnapshotFile)
	got, err := backup.Records(file, func(string) bool { return true })
	if err != nil || e.Manifest.Snapshot.Revision != want.hash.Revision || fmt.Sprint(got) != fmt.Sprint(want.values) {
		return fmt.Sprintf("revision %d has %d keys, want %d with %d, or other values: %v", e.Manifest.Snapshot.Revision, len(got), want.hash.Revision, len(want.values), err)
	}
	if want.hash.CompactRevision == want.hash.Revision { // then etcd has no more history than the backup
		if _, sum, err := backup.Inspect(bg, file, &want.hash); err != nil || sum == nil || *sum != want.hash.Sum {
			return fmt.Sprintf("its hash is not %08x: %v", want.hash.Sum, err)
		}
	}
	return ""
}
