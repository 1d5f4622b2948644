package etcdtest

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/copies"
	"github.com/ha-install/ha-install/provision/backup/schedule"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/provision/workflow/timers"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

const copyDir = "/var/backups/ha-install"

// copied is a schedule that copies backups to an SFTP server and to a directory on the other masters.
type copied struct {
	*turns
	at   string // the directory on the server
	sftp string // its URL
}

func copiesOf(t *testing.T, c *Cluster, server *sshd.Server) *copied {
	t.Helper()
	at := t.TempDir()
	s := &copied{turns: scheduleOf(t, c), at: at, sftp: "sftp://backup@nas" + at}
	s.withKeys()
	known := server.KnownHosts(t)
	s.configure(func(turn *timers.ScheduledRun) {
		turn.Config.Copies = []templates.ScheduledCopy{
			{To: s.sftp, Server: &templates.CopyServer{Address: server.Host(), Port: server.Port(), User: "backup", IdentityFiles: []string{server.KeyFile}, KnownHosts: known}},
			{To: "masters://" + copyDir},
		}
	})
	return s
}

// onServer returns the names of the intact copies on the server, newest first.
func (s *copied) onServer() (names []string) {
	s.t.Helper()
	p := s.place()
	defer p.Close()
	all, err := p.List(bg, "prod")
	if err != nil {
		s.t.Fatal(err)
	}
	for _, c := range all {
		if err := c.Check(bg); err != nil {
			s.t.Error(err)
			continue
		}
		names = append(names, filepath.Base(c.Dir))
	}
	return names
}

func (s *copied) place() *copies.Place {
	s.t.Helper()
	p, err := s.open(bg)
	if err != nil {
		s.t.Fatal(err)
	}
	return p
}

// open connects to the server as the operator's machine does.
func (s *copied) open(ctx context.Context) (*copies.Place, error) {
	to := s.of["cp-1"].Config.Copies[0].Server
	return copies.OnServer(ctx, inventory.BackupCopy{To: s.sftp}, sshconn.Config{
		Name: s.sftp, Address: to.Address, Port: to.Port, User: to.User, IdentitiesOnly: true, KnownHosts: []string{to.KnownHosts},
		IdentityFiles: []sshconn.Identity{{Path: to.IdentityFiles[0], Required: true}},
	})
}

// validCopies returns the names of the valid copies in a directory, newest first.
func validCopies(t *testing.T, dir string) []string {
	t.Helper()
	all, err := backup.In(dir, "prod").List()
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range all {
		r, err := backup.Verify(bg, e.Path, backup.Expected{Cluster: "prod"})
		if err != nil || !r.Whole {
			t.Errorf("%s: %+v, %v", e.Path, r.Damage, err)
			continue
		}
		names = append(names, filepath.Base(e.Path))
	}
	return names
}

func (s *copied) onMaster(name string) []string {
	s.t.Helper()
	return validCopies(s.t, filepath.Join(s.of[name].Root, copyDir))
}

// makes has a master take the backup of a new period, in a new second of the real clock.
func (s *copied) makes(name string) (string, error) {
	s.t.Helper()
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
	s.now = s.now.Truncate(s.every).Add(s.every + s.every/2) // past the grace times, with over a quarter period left
	outcome, err := s.take(name)
	path, made := strings.CutPrefix(outcome, "made ")
	if !made {
		s.t.Fatalf("%s: %q, %v", name, outcome, err)
	}
	return filepath.Base(path), err
}

func (s *copied) state(name string) schedule.State {
	s.t.Helper()
	st, err := schedule.ReadState(s.of[name].State)
	if err != nil {
		s.t.Fatal(err)
	}
	return st
}

// Backups are copied to every location at once. A failure is reported, recorded and retried
// later. Each location applies its own retention.
func TestScheduledBackupsAreCopied(t *testing.T) {
	t.Parallel()
	c := Start(t, 3)
	c.Ready(c.Connect())
	c.history(t, false)
	s := copiesOf(t, c, sshd.New(t, sshd.Options{}))
	// Retention must spare a manual backup, even the oldest.
	theirs, _ := take(t, c, c.Connect(), s.at)

	s.hear("cp-3", false)
	name, err := s.makes("cp-1")
	const onThree = "masters://" + copyDir + " on cp-3"
	if err == nil || !strings.Contains(err.Error(), "1 of 3 copies") || !strings.Contains(err.Error(), onThree) {
		t.Errorf("with an unreachable master: %v", err)
	}
	if !slices.Contains(s.onServer(), name) || !slices.Equal(s.onMaster("cp-2"), []string{name}) || len(s.onMaster("cp-3")) != 0 || len(s.onMaster("cp-1")) != 0 {
		t.Errorf("%s lies at %q, %q, %q", name, s.onServer(), s.onMaster("cp-2"), s.onMaster("cp-3"))
	}
	st := s.state("cp-1")
	if st.Err == "" || st.Sent == nil || st.Sent.Backup != name || !st.Sent.At(name, s.sftp) || st.Sent.At(name, onThree) || len(st.Sent.Copies) != 3 {
		t.Errorf("%+v", st.Sent)
	}
	if outcome, err := s.take("cp-3"); err != nil || len(s.backupNames("cp-3")) != 0 {
		t.Errorf("two masters have the backup, and the third takes another: %q, %v", outcome, err)
	}
	// There is no immediate retry, and successful copies stay recorded.
	s.hear("cp-3", true)
	if _, err := s.take("cp-1"); err != nil || len(s.onMaster("cp-3")) != 0 {
		t.Errorf("%v, cp-3 has %q", err, s.onMaster("cp-3"))
	}
	if st := s.state("cp-1"); st.Err != "" || st.Sent.At(name, onThree) {
		t.Errorf("%+v", st)
	}
	s.now = s.now.Add(s.every / 4)
	if _, err := s.take("cp-1"); err != nil || !slices.Equal(s.onMaster("cp-3"), []string{name}) {
		t.Errorf("%v, cp-3 has %q", err, s.onMaster("cp-3"))
	}
	if st := s.state("cp-1"); st.Sent == nil || !st.Sent.At(name, onThree) {
		t.Errorf("%+v", st.Sent)
	}

	// A removed location is neither tried nor reported.
	gone := s.of["cp-1"]
	gone.Config.Copies = gone.Config.Copies[:1]
	s.of["cp-1"], gone = gone, s.of["cp-1"]
	if _, err := s.take("cp-1"); err != nil || len(s.state("cp-1").Sent.Copies) != 1 {
		t.Errorf("%v, %+v", err, s.state("cp-1").Sent)
	}
	s.of["cp-1"] = gone

	names := []string{name}
	for _, by := range []string{"cp-1", "cp-2", "cp-1", "cp-1"} {
		name, err := s.makes(by)
		if err != nil {
			t.Fatalf("%s: %v", by, err)
		}
		names = append([]string{name}, names...)
	}
	if at := s.onServer(); len(at) != 3 || !slices.Equal(at[:2], names[:2]) || at[2] != filepath.Base(theirs) {
		t.Errorf("the server keeps %q of %q, and %s of an operator", at, names, filepath.Base(theirs))
	}
	if at := s.onMaster("cp-3"); !slices.Equal(at, names[:2]) {
		t.Errorf("cp-3 keeps %q of %q", at, names)
	}
	if at := s.onMaster("cp-1"); len(at) != 1 {
		t.Errorf("cp-1 keeps %q, cp-2 has made one", at)
	}
	// In its own directory, each master keeps two of its own, and the copy of the newest.
	for master, want := range map[string][]string{"cp-1": names[:2], "cp-2": {names[0], names[2]}, "cp-3": names[:1]} {
		if got := s.backupNames(master); !slices.Equal(got, want) {
			t.Errorf("%s keeps %q, want %q", master, got, want)
		}
	}
}

// A slow copy does not hold the lease, and the period still gets one backup.
func TestTheTurnEndsBeforeCopies(t *testing.T) {
	t.Parallel()
	c := Start(t, 1)
	c.Ready(c.Connect())
	c.history(t, false)
	server := sshd.New(t, sshd.Options{})
	s := copiesOf(t, c, server)
	cfg, err := c.pki.client(bg)
	if err != nil {
		t.Fatal(err)
	}
	records, err := schedule.Open(bg, c.Members[0].ClientURL, cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer records.Close()
	l, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections and never answers
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	turn := s.of["cp-1"]
	turn.Config.Copies[0].Server.Address, turn.Config.Copies[0].Server.Port = "127.0.0.1", l.Addr().(*net.TCPAddr).Port
	ctx, cancel := context.WithCancel(bg)
	ended := make(chan error, 1)
	go func() {
		_, err := turn.Run(ctx, &phase.Runner{})
		ended <- err
	}()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if view, err := records.ReadView(bg); err != nil || view.Holder != "" || view.Last == nil {
		t.Errorf("while it is sent: %+v, %v", view, err)
	}
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("%v", err)
	}
	if s.countValid() != 1 {
		t.Error("the backup is gone")
	}
}
