package etcdtest

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

func (r *recorders) awaitSent(name string, revision int64) {
	r.t.Helper()
	r.await(name, fmt.Sprint("the copy of revision ", revision), func(s logState) bool { return s.Copies[0].Newest.Revision >= revision })
}

// openLog opens the log and the backups on the server alone.
func (s *copied) openLog(told *[]string) *snapshot.Log {
	s.t.Helper()
	to := s.of["cp-1"].Config.Copies[0].Server
	server := inventory.BackupCopy{
		To:  fmt.Sprintf("sftp://%s@%s%s", to.User, net.JoinHostPort(to.Address, strconv.Itoa(to.Port)), s.at),
		SSH: inventory.SSH{IdentityFiles: to.IdentityFiles, KnownHosts: []string{to.KnownHosts}, Agent: new(false)},
	}
	return openLog(s.t, s.t.TempDir(), "", told, server)
}

// The destination alone has all that a restore needs, through a dead master, a gap and a new key.
func TestTheLogReachesItsDestination(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	c.Ready(c.Connect())
	s := copiesOf(t, c, sshd.New(t, sshd.Options{}))
	r, w := recordersOf(s.turns), writerOn(t, c, c.Members[0], 1)
	at := func(m snapshot.Moment, want truth) {
		t.Helper()
		var told []string
		e, err := s.openLog(&told).BackupAt(bg, m, t.TempDir())
		if err != nil {
			t.Fatal(err, told)
		}
		if diff := want.differs(e); diff != "" {
			t.Errorf("%+v: %s; told %q", m, diff, told)
		}
	}
	backsUp := func(why string, want bool) {
		t.Helper()
		s.now = s.now.Add(3 * time.Minute) // a master pauses between two backups out of turn
		if outcome, err := s.take("cp-1"); err != nil || strings.HasPrefix(outcome, "made ") != want {
			t.Fatalf("%s: %q, %v", why, outcome, err)
		}
	}
	r.start("cp-1", "cp-2", "cp-3")
	r.await("cp-1", "its setup", func(s logState) bool { return s.Setup != "" })
	if _, err := s.makes("cp-1"); err != nil {
		t.Fatal(err)
	}
	backsUp("the log has its base", false)

	w.changes(30)
	before := w.truth()
	for _, m := range c.Members {
		r.awaitSaved(m.Name, before.hash.Revision)
	}
	between := time.Now()
	r.stop("cp-3")
	w.changes(30)
	r.awaitSent("cp-2", w.truth().hash.Revision)
	at(snapshot.Moment{Latest: true}, w.truth())
	at(snapshot.Moment{Time: between}, before)

	r.stopAll()
	reached := w.truth()
	w.changes(30)
	lost := time.Now()
	w.compact(w.truth().hash.Revision)
	r.start("cp-1", "cp-2") // two masters without a gap would need no backup
	w.changes(30)
	r.awaitSaved("cp-2", w.truth().hash.Revision)
	r.awaitSent("cp-1", w.truth().hash.Revision)
	var told []string
	for m, want := range map[snapshot.Moment]string{
		{Latest: true}:                      fmt.Sprint("--at ", reached.hash.Revision),
		{Revision: w.truth().hash.Revision}: fmt.Sprint("--at ", reached.hash.Revision),
		{Time: lost}:                        "the log has a gap",
		{Time: time.Now()}:                  "the log ends at",
	} {
		_, err := s.openLog(&told).BackupAt(bg, m, t.TempDir())
		if !errors.As(err, new(*failure.ConflictError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v; want %q", m, err, want)
		}
	}
	e, err := s.openLog(&told).Salvage(bg, t.TempDir())
	if err != nil || reached.differs(e) != "" || !strings.Contains(strings.Join(told, "\n"), "warning: revision") {
		t.Errorf("a recovery must stop at the gap, and say so: %v, %q", err, told)
	}
	backsUp("a gap", true)
	backsUp("the gap has its base", false)

	var setup string
	r.await("cp-1", "its setup", func(s logState) bool { setup = s.Setup; return true })
	putFiles(t, r.of["cp-1"].Root, map[string][]byte{templates.EncryptionConfigPath: []byte("a new key")})
	r.await("cp-1", "the new key", func(s logState) bool { return s.Setup != setup })
	backsUp("a new key", true)
	backsUp("the key has its base", false)

	// The backups of two periods are kept, so the first one goes. A recorder prunes when it starts.
	oldest := logFiles(t, s.at)[0]
	for range 2 {
		if _, err := s.makes("cp-1"); err != nil {
			t.Fatal(err)
		}
	}
	r.stopAll()
	r.start("cp-1")
	for range 2 {
		w.changes(10)
		r.awaitSent("cp-1", w.truth().hash.Revision)
	}
	if _, err := os.Stat(oldest); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s has outlived its backup: %v", oldest, err)
	}
	at(snapshot.Moment{Latest: true}, w.truth())
	if info, err := os.Stat(logFiles(t, s.at)[0]); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("others may read the log: %v, %v", info.Mode(), err)
	}
	if drafts, _ := filepath.Glob(filepath.Join(s.at, "prod", "log", "*", "*", ".*")); len(drafts) > 0 {
		t.Errorf("left behind: %q", drafts)
	}
}

// Only etcd tells a master that it belongs to a trial, because it may have joined after the restore.
func TestATrialKeepsItsLogToItself(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	c.Ready(c.Connect())
	s := copiesOf(t, c, sshd.New(t, sshd.Options{}))
	r, w := recordersOf(s.turns), writerOn(t, c, c.Members[0], 1)
	putFiles(t, r.of["cp-1"].Root, map[string][]byte{layout.APIServerManifest: []byte("    - --etcd-prefix=/own/\n")})
	if _, err := w.client.Put(bg, "/own"+backup.TrialKey, "a policy"); err != nil {
		t.Fatal(err)
	}
	r.start("cp-1")
	for range 20 { // a segment is sent when it is eight intervals old
		w.changes(1)
		r.awaitSaved("cp-1", w.truth().hash.Revision)
	}
	r.stopAll()
	if sent, _ := filepath.Glob(filepath.Join(s.at, "prod", "log", "*")); len(sent) > 0 {
		t.Errorf("the destination has got %q", sent)
	}
}
