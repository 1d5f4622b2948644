package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/changelog"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/snapdb"
)

const ourID, otherID quorum.MemberID = 0xa1, 0xb2

// shelf is a directory with the backups and the log of the cluster prod.
type shelf struct {
	t   *testing.T
	dir string
}

func newShelf(t *testing.T) shelf { return shelf{t, t.TempDir()} }

func (s shelf) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s shelf) location() Location { return InDirectory(s.dir, s.dir) }

// backUp returns the file of the snapshot. The backup ran at 192.0.2.1.
func (s shelf) backUp(id quorum.MemberID, revision int64, age time.Duration, objects ...snapdb.Object) string {
	return s.backUpAs(id, revision, age, func(*backup.Manifest) {}, objects...)
}

func (s shelf) backUpAs(id quorum.MemberID, revision int64, age time.Duration, edit func(*backup.Manifest), objects ...snapdb.Object) string {
	s.t.Helper()
	d, err := backup.In(s.dir, "prod").Begin(time.Now().Add(-age))
	s.must(err)
	defer d.Close()
	m := backup.Manifest{Cluster: "prod", ClusterID: id, Quorum: true, Members: []backup.Member{{PeerURL: "https://192.0.2.1:2380"}}}
	m.Snapshot, err = d.WriteSnapshot(s.t.Context(), bytes.NewReader(snapdb.Sent(snapdb.DatabaseWith(s.t, revision, objects, nil, 1))), nil)
	s.must(err)
	edit(&m)
	path, err := d.Commit(m)
	s.must(err)
	return filepath.Join(path, backup.SnapshotFile)
}

// record returns the new file of the log.
func (s shelf) record(id quorum.MemberID, first, last int64, age time.Duration) string {
	s.t.Helper()
	history := string(changelog.NewHistory(id, ""))
	s.must(sim.WriteSegment(filepath.Join(s.dir, "prod"), history, first, last, time.Now().Add(-age)))
	files, err := filepath.Glob(filepath.Join(s.dir, "prod", "log", history, "*", fmt.Sprintf("%012d-%012d-*", first, last)))
	s.must(err)
	return files[0]
}

func (s shelf) flipBit(file string) {
	s.t.Helper()
	data, err := os.ReadFile(file)
	s.must(err)
	data[len(data)/2] ^= 1
	s.must(os.WriteFile(file, data, 0o600))
}

func liveAt(revision int64) *Live {
	hash := &quorum.Hash{Revision: revision, CompactRevision: -1, Sum: snapdb.HashKV(revision)}
	return &Live{ClusterID: ourID, Revision: revision, At: time.Now(), Hash: hash}
}

// proofOf is for a cluster that runs at revision 30, and takes a backup each hour.
func proofOf(t *testing.T) ProofOptions {
	o := ProofOptions{Log: true, Schedule: templates.BackupConfig{Every: time.Hour}, Live: liveAt(30)}
	o.Directory, o.Tell = t.TempDir(), func(text string) { t.Log(text) }
	return o
}

func TestAPlaceIsProvenAlone(t *testing.T) {
	// Each row begins with a backup of revision 10, and a log up to revision 30.
	type place struct {
		shelf
		snapshot, early, late string
	}
	rows := map[string]struct {
		change   func(place, *ProofOptions)
		gives    int64
		compared string
		fails    string
	}{
		"a young cluster with one backup is compared with etcd": {func(place, *ProofOptions) {}, 30, "the hash that the cluster had at revision 30", ""},
		"the replay differs from etcd": {func(_ place, o *ProofOptions) {
			o.Live.Hash.Sum++
		}, 0, "", "differs from what etcd served"},
		"a file of the log is truncated": {func(p place, _ *ProofOptions) {
			p.must(os.Truncate(p.early, 40))
		}, 0, "", "its log is cut: revision 11"},
		"the last file has a wrong bit": {func(p place, _ *ProofOptions) {
			p.flipBit(p.late)
		}, 0, "", "its log is cut: revision 21"},
		"all recorders are dead": {func(_ place, o *ProofOptions) {
			o.Live = liveAt(31)
		}, 30, "", "its log has stopped at revision 30"},
		"the snapshot is gone": {func(p place, _ *ProofOptions) {
			p.must(os.Remove(p.snapshot))
		}, 0, "", "no intact backup"},
		"the snapshot has a wrong bit": {func(p place, _ *ProofOptions) {
			p.flipBit(p.snapshot)
		}, 0, "", "snapshot-altered"},
		"the backup is gone": {func(p place, _ *ProofOptions) {
			p.must(os.RemoveAll(filepath.Dir(p.snapshot)))
		}, 0, "", "it has no backup"},
		"the cluster was restored since": {func(_ place, o *ProofOptions) {
			o.Live.ClusterID = otherID
		}, 0, "", "no backup of etcd cluster b2"},
		"the backup is overdue": {func(_ place, o *ProofOptions) {
			o.Schedule.Every = time.Minute
		}, 30, "revision 30", "one is due every 1m"},
		"the backup has no keys": {func(_ place, o *ProofOptions) {
			o.Expected.Openers = make([]age.Identity, 1)
		}, 0, "", "has no keys"},
		"the log makes up for a damaged backup": {func(p place, _ *ProofOptions) {
			p.flipBit(p.backUp(ourID, 25, time.Minute))
		}, 30, "revision 30", ""},
		"without a log, nothing makes up for it": {func(p place, o *ProofOptions) {
			p.flipBit(p.backUp(ourID, 25, time.Minute))
			o.Log = false
		}, 10, "", "only revision 10 without its newer backup"},
		"a newer backup has healed a gap": {func(p place, _ *ProofOptions) {
			p.must(os.Remove(p.early))
			p.backUp(ourID, 25, time.Minute)
		}, 30, "revision 30", ""},
		"without the cluster, a later backup is compared although etcd gave it no hash": {func(p place, o *ProofOptions) {
			p.backUp(ourID, 25, time.Minute)
			o.Live = nil
		}, 30, "give the hash of the backup", ""},
		"that backup differs from the replay": {func(p place, o *ProofOptions) {
			p.backUp(ourID, 29, time.Minute, snapdb.Object{Key: []byte("/other"), Value: []byte("x")})
			p.record(ourID, 31, 32, 0)
			p.must(os.Remove(p.late))
			p.record(ourID, 21, 30, time.Hour/2) // too old to continue the later backup, so only the replay can tell
			o.Live = nil
		}, 0, "", "do not give the backup"},
	}
	for says, row := range rows {
		t.Run(says, func(t *testing.T) {
			s, o := newShelf(t), proofOf(t)
			row.change(place{s, s.backUp(ourID, 10, time.Hour), s.record(ourID, 11, 20, 40*time.Minute), s.record(ourID, 21, 30, 0)}, &o)
			proof, err := ProvePlace(t.Context(), "prod", []Location{s.location()}, o)
			if (err == nil) != (row.fails == "") || !strings.Contains(fmt.Sprint(err), row.fails) || errors.Is(err, ErrPlaceUnread) {
				t.Errorf("%v; want %q", err, row.fails)
			}
			if got := proof.Backup.Manifest.Snapshot.Revision; got != row.gives || !strings.Contains(proof.Compared, row.compared) {
				t.Errorf("revision %d, compared %q; want %d, %q", got, proof.Compared, row.gives, row.compared)
			}
		})
	}
}

func TestWithoutTheClusterAProofSaysWhatItCannotKnow(t *testing.T) {
	s, o := newShelf(t), proofOf(t)
	o.Live = nil
	s.backUp(ourID, 10, time.Hour)
	s.record(ourID, 11, 20, 40*time.Minute)
	proof, err := ProvePlace(t.Context(), "prod", []Location{s.location()}, o)
	if proof.Backup.Path == "" || !strings.Contains(fmt.Sprint(err), "has stopped") {
		t.Errorf("an old log: %q, %v", proof.Backup.Path, err)
	}
	s.record(ourID, 21, 30, 0)
	if proof, err := ProvePlace(t.Context(), "prod", []Location{s.location()}, o); err != nil || !proof.Uncompared {
		t.Errorf("one backup: uncompared %t, %v", proof.Uncompared, err)
	}
}

func TestTheMastersAreOnePlace(t *testing.T) {
	one, two := newShelf(t), newShelf(t)
	off := Location{Name: "cp-3", Open: func(context.Context) (Store, error) { return nil, errors.New("it is off") }}
	intact := two.backUp(ourID, 10, time.Hour)
	damaged := filepath.Join(one.dir, "prod", filepath.Base(filepath.Dir(intact)))
	one.must(os.CopyFS(damaged, os.DirFS(filepath.Dir(intact))))
	one.flipBit(filepath.Join(damaged, backup.SnapshotFile))
	one.record(ourID, 11, 20, time.Minute)
	two.record(ourID, 21, 30, 0)
	if _, err := ProvePlace(t.Context(), "prod", []Location{one.location(), two.location(), off}, proofOf(t)); err != nil {
		t.Error(err)
	}
	if _, err := ProvePlace(t.Context(), "prod", []Location{off}, proofOf(t)); !errors.Is(err, ErrPlaceUnread) {
		t.Errorf("no master answers: %v", err)
	}
}

func TestAProofWaitsForTheLogToArrive(t *testing.T) {
	s, o := newShelf(t), proofOf(t)
	s.backUp(ourID, 10, time.Hour)
	o.Patience = 2 * time.Second
	o.Tell = func(text string) {
		if strings.HasPrefix(text, "waiting") {
			s.record(ourID, 11, 35, 0)
		}
	}
	proof, err := ProvePlace(t.Context(), "prod", []Location{s.location()}, o)
	if err != nil || proof.Backup.Manifest.Snapshot.Revision != 35 || !strings.Contains(proof.Compared, "revision 30") {
		t.Errorf("%+v, %v", proof, err)
	}
}

func TestASilentLocationCostsOneShortTimeout(t *testing.T) {
	s := newShelf(t)
	s.backUp(ourID, 10, time.Hour)
	synctest.Test(t, func(t *testing.T) {
		silent := Location{Name: "s3://silent", Open: func(ctx context.Context) (Store, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		var told []string
		l, err := NewLog("prod", LogOptions{AnswerWithin: 5 * time.Second, Tell: func(text string) { told = append(told, text) }})
		s.must(err)
		defer l.Close()
		began := time.Now()
		l.Add(t.Context(), []Location{silent, silent, s.location()})
		if took := time.Since(began); took != 5*time.Second || len(l.Offers()) != 1 || !strings.Contains(fmt.Sprint(told), "has not answered in 5s") {
			t.Errorf("%s, %d offers, told %q", took, len(l.Offers()), told)
		}
	})
}
