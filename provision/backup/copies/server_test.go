package copies

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/provision/remote/sshhost"
	"github.com/ha-install/ha-install/test/fake/sshd"
	"github.com/ha-install/ha-install/test/helper/snapdb"
)

var bg = context.Background()

var aday = time.Date(2026, 11, 23, 4, 5, 6, 0, time.UTC)

const configMapText = "password: correct horse battery staple"

// sealed and opened are the two halves of the cluster's identity.
var sealed, opened = newIdentity()

func newIdentity() (backup.Seal, backup.Expected) {
	id, err := age.GenerateHybridIdentity()
	if err != nil {
		panic(err)
	}
	seal, err := backup.SealFor([]string{id.Recipient().String()}, "", "")
	if err != nil {
		panic(err)
	}
	return seal, backup.Expected{Cluster: "prod", Openers: []age.Identity{id}}
}

// only returns the one file that matches a pattern.
func only(t testing.TB, pattern ...string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(pattern...))
	if err != nil || len(found) != 1 {
		t.Fatalf("%q: %q, %v", pattern, found, err)
	}
	return found[0]
}

// newBackup creates a valid backup of the cluster prod in dir.
func newBackup(t testing.TB, dir string, at time.Time, bytesAtLeast int) backup.Entry {
	t.Helper()
	d, err := backup.In(dir, "prod").Begin(at)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	noise := make([]byte, bytesAtLeast) // so that compression leaves the size
	rand.Read(noise)
	objects := []snapdb.Object{{Key: []byte("/registry/configmaps/shop/settings"), Value: []byte(configMapText)}, {Key: []byte("/registry/noise"), Value: noise}}
	s, err := d.WriteSnapshot(bg, bytes.NewReader(snapdb.Sent(snapdb.DatabaseWith(t, 50, objects, nil, 1))), nil)
	if err != nil {
		t.Fatal(err)
	}
	if s.Bytes < int64(bytesAtLeast) {
		t.Fatalf("the snapshot has %d bytes, want %d", s.Bytes, bytesAtLeast)
	}
	path, err := d.Commit(backup.Manifest{Cluster: "prod", Quorum: true, Verdict: quorum.Pass, Snapshot: s})
	if err != nil {
		t.Fatal(err)
	}
	return backup.Read(path)
}

// sftpAt returns a location on the server, with its host key trusted.
func sftpAt(t testing.TB, s *sshd.Server, dir string) inventory.BackupCopy {
	t.Helper()
	off := false
	return inventory.BackupCopy{
		To:  fmt.Sprintf("sftp://backup@%s:%d%s", s.Host(), s.Port(), dir),
		SSH: inventory.SSH{KnownHosts: []string{s.KnownHosts(t)}, IdentityFiles: []string{s.KeyFile}, Agent: &off},
	}
}

func opens(t testing.TB, c inventory.BackupCopy) *Place {
	t.Helper()
	p, err := Open(bg, c, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

// roundTrip sends, lists, fetches and removes a backup at any kind of location.
func roundTrip(t *testing.T, p *Place, size int) {
	e := newBackup(t, t.TempDir(), aday, size)
	if there, err := p.Send(bg, e, sealed); err != nil || there {
		t.Fatalf("there %v, %v", there, err)
	}
	if there, err := p.Send(bg, e, sealed); err != nil || !there {
		t.Errorf("sent again: there %v, %v", there, err)
	}
	newer := newBackup(t, t.TempDir(), aday.Add(time.Hour), 0)
	if _, err := p.Send(bg, newer, sealed); err != nil {
		t.Fatal(err)
	}
	found, err := p.List(bg, "prod")
	if err != nil || len(found) != 2 || found[0].Manifest.Digest != newer.Manifest.Digest || found[1].Manifest.Digest != e.Manifest.Digest {
		t.Fatalf("%+v, %v", found, err)
	}
	for _, c := range found {
		if err := c.Check(bg); err != nil {
			t.Error(err)
		}
	}
	if other, err := p.List(bg, "test"); err != nil || len(other) != 0 {
		t.Errorf("another cluster's: %v, %v", other, err)
	}
	here := t.TempDir()
	for range 2 { // the second fetch finds the local copy
		r, err := p.Fetch(bg, found[1].Dir, here, opened)
		if err != nil || !r.Whole || r.Path != filepath.Join(here, "prod", backup.Name(aday)) {
			t.Fatalf("%+v, %v", r, err)
		}
	}
	// Another backup of the same name is never written over.
	second := newBackup(t, t.TempDir(), aday.Add(time.Hour), size)
	if second.Manifest.Digest != newer.Manifest.Digest {
		if _, err := p.Send(bg, second, sealed); err == nil || !strings.Contains(err.Error(), "another backup") {
			t.Errorf("%v", err)
		}
	}
	if err := found[1].Remove(bg); err != nil {
		t.Error(err)
	}
	if left, err := p.List(bg, "prod"); err != nil || len(left) != 1 || left[0].Dir != found[0].Dir {
		t.Errorf("%+v, %v", left, err)
	}
}

func TestSFTP(t *testing.T) {
	s := sshd.New(t, sshd.Options{})
	roundTrip(t, opens(t, sftpAt(t, s, t.TempDir()+"/a/b")), 1<<20)
	if len(s.Commands()) > 0 {
		t.Errorf("commands were run there: %q", s.Commands())
	}
}

// TestOnHost copies to a cluster host over the connection that "backup create" opens for
// reading.
func TestOnHost(t *testing.T) {
	s := sshd.New(t, sshd.Options{Shims: sshd.Shims(t)})
	h, err := sshhost.Dial(bg, sshconn.Config{Name: "cp-1", Address: s.Host(), Port: s.Port(), User: "root",
		IdentityFiles: []sshconn.Identity{{Path: s.KeyFile, Required: true}}, KnownHosts: []string{s.KnownHosts(t)}})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	dir := t.TempDir()
	p, err := OnHost(bg, inventory.BackupCopy{To: "masters://" + dir}, host.ReadOnly(h))
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if want := "masters://" + dir + " on cp-1"; p.String() != want {
		t.Errorf("%s, want %s", p, want)
	}
	roundTrip(t, p, 1<<20)
	if s.Connections() != 1 {
		t.Errorf("%d connections, want the host's own", s.Connections())
	}
}

// TestSFTPCut drops the connection at several points of an upload. No partial backup appears,
// and the next attempt cleans up and finishes.
func TestSFTPCut(t *testing.T) {
	s := sshd.New(t, sshd.Options{})
	dir := t.TempDir()
	e := newBackup(t, t.TempDir(), aday, 1<<20)
	for _, after := range []int64{6_000, 300_000, 1_000_000} {
		p := opens(t, sftpAt(t, s, dir))
		s.DropAfter(after)
		_, err := p.Send(bg, e, sealed)
		if err == nil || !strings.Contains(err.Error(), p.String()) {
			t.Errorf("after %d bytes: %v", after, err)
		}
		t.Logf("after %d bytes: %v", after, err)
		if found, err := os.ReadDir(filepath.Join(dir, "prod")); err == nil {
			for _, d := range found {
				if !backup.IsDraftName(d.Name()) || len(found) > 1 {
					t.Errorf("after %d bytes there is %s", after, d.Name())
				}
			}
		}
	}
	p := opens(t, sftpAt(t, s, dir))
	if _, err := p.Send(bg, e, sealed); err != nil {
		t.Fatal(err)
	}
	left, err := os.ReadDir(filepath.Join(dir, "prod"))
	if err != nil || len(left) != 1 || left[0].Name() != backup.Name(aday) {
		t.Errorf("%v, %v", left, err)
	}
}

// TestSFTPFetchCut drops the connection during a download. No partial backup appears.
func TestSFTPFetchCut(t *testing.T) {
	s := sshd.New(t, sshd.Options{})
	p := opens(t, sftpAt(t, s, t.TempDir()))
	e := newBackup(t, t.TempDir(), aday, 1<<20)
	if _, err := p.Send(bg, e, sealed); err != nil {
		t.Fatal(err)
	}
	here := t.TempDir()
	p = opens(t, sftpAt(t, s, strings.TrimSuffix(p.files.(*server).root, "/")))
	s.DropAfter(1500)
	if _, err := p.Fetch(bg, "prod/"+backup.Name(aday), here, opened); err == nil {
		t.Error("the download succeeded over a dropped connection")
	}
	if left, err := os.ReadDir(filepath.Join(here, "prod")); err == nil && len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestSFTPDiskFull(t *testing.T) {
	s := sshd.New(t, sshd.Options{Room: 200_000})
	dir := t.TempDir()
	p := opens(t, sftpAt(t, s, dir))
	_, err := p.Send(bg, newBackup(t, t.TempDir(), aday, 1<<20), sealed)
	if err == nil || !strings.Contains(err.Error(), "no space left") {
		t.Errorf("%v", err)
	}
	if left, err := os.ReadDir(filepath.Join(dir, "prod")); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestSFTPHostKeyIsVerified(t *testing.T) {
	s := sshd.New(t, sshd.Options{})
	for name, known := range map[string]string{"changed": s.KnownHosts(t, sshd.NewKey(t).PublicKey()), "unknown": filepath.Join(t.TempDir(), "none")} {
		c := sftpAt(t, s, t.TempDir())
		c.SSH.KnownHosts = []string{known}
		p, err := Open(bg, c, t.TempDir())
		var key *host.HostKeyError
		if p != nil || !errors.As(err, &key) || key.Changed() != (name == "changed") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestSFTPDamage flips a byte in a copy. Verification finds it, the copy is not fetched,
// and sending it again replaces it.
func TestSFTPDamage(t *testing.T) {
	s := sshd.New(t, sshd.Options{})
	dir := t.TempDir()
	p := opens(t, sftpAt(t, s, dir))
	e := newBackup(t, t.TempDir(), aday, 0)
	if _, err := p.Send(bg, e, sealed); err != nil {
		t.Fatal(err)
	}
	file := only(t, dir, "prod", backup.Name(aday), "snapshot.*")
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	data[len(data)/2] ^= 1
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	found, err := p.List(bg, "prod")
	if err != nil || len(found) != 1 {
		t.Fatalf("%v, %v", found, err)
	}
	if err := found[0].Check(bg); !IsDamage(err) {
		t.Errorf("read: %v", err)
	}
	var damaged *backup.DamagedError
	if _, err := p.Fetch(bg, found[0].Dir, t.TempDir(), opened); !errors.As(err, &damaged) || damaged.Report.Damage[0].Kind != backup.SnapshotAltered {
		t.Errorf("fetched: %v", err)
	}
	if there, err := p.Send(bg, e, sealed); there || err != nil {
		t.Errorf("sent again: there %v, %v", there, err)
	}
	wantSound(t, p, e)
}

// The disk silently corrupts writes. Reading the copy back detects that, and no backup appears.
func TestSFTPSilentCorruption(t *testing.T) {
	s := sshd.New(t, sshd.Options{Rots: true})
	dir := t.TempDir()
	p := opens(t, sftpAt(t, s, dir))
	if _, err := p.Send(bg, newBackup(t, t.TempDir(), aday, 0), sealed); err == nil || !strings.Contains(err.Error(), "differs from the original when read back") {
		t.Errorf("%v", err)
	}
	if left, err := os.ReadDir(filepath.Join(dir, "prod")); err != nil || len(left) != 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestSFTPSendsAFileAgainWhoseDraftWasPruned(t *testing.T) {
	s := sshd.New(t, sshd.Options{LosesAFile: true, Room: 1 << 20})
	dir := t.TempDir()
	if err := opens(t, sftpAt(t, s, dir)).WriteFile(bg, "prod/log/file", []byte("changes")); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(filepath.Join(dir, "prod/log/file")); string(got) != "changes" {
		t.Errorf("%q, %v", got, err)
	}
}

// TestSFTPOtherContents replaces a copy's snapshot with a valid one of the same size from another upload.
func TestSFTPOtherContents(t *testing.T) {
	s := sshd.New(t, sshd.Options{})
	dir := t.TempDir()
	p := opens(t, sftpAt(t, s, dir))
	e := newBackup(t, t.TempDir(), aday, 0)
	if _, err := p.Send(bg, e, sealed); err != nil {
		t.Fatal(err)
	}
	ours, elsewhere := only(t, dir, "prod", "*", "snapshot.*"), t.TempDir()
	if _, err := opens(t, sftpAt(t, s, elsewhere)).Send(bg, e, sealed); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(only(t, elsewhere, "prod", "*", "snapshot.*"), ours); err != nil {
		t.Fatal(err)
	}
	found, err := p.List(bg, "prod")
	if err != nil || len(found) != 1 {
		t.Fatalf("%v, %v", found, err)
	}
	if err := found[0].Check(bg); !IsDamage(err) || !strings.Contains(err.Error(), "SHA-256") {
		t.Errorf("read: %v", err)
	}
}

// TestSFTPSweeps removes what a dead run left a day ago, and nothing younger.
func TestSFTPSweeps(t *testing.T) {
	s := sshd.New(t, sshd.Options{})
	dir := t.TempDir()
	names := []string{".2026-11-20T00-00-00Z.part", ".2026-11-21T00-00-00Z.part", ".mine.part", ".2026-11-19T00-00-00Z.0123456789ab.part"}
	for i, name := range names {
		d := filepath.Join(dir, "prod", name)
		if err := os.MkdirAll(d, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(d, backup.SnapshotFile), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if then := time.Now().Add(-25 * time.Hour); i != 1 {
			if err := os.Chtimes(d, then, then); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := opens(t, sftpAt(t, s, dir)).Send(bg, newBackup(t, t.TempDir(), aday, 0), sealed); err != nil {
		t.Fatal(err)
	}
	left, err := filepath.Glob(filepath.Join(dir, "prod", ".*.part"))
	if err != nil || len(left) != 2 || filepath.Base(left[0]) != names[1] || filepath.Base(left[1]) != names[2] {
		t.Errorf("%v, %v", left, err)
	}
}

// The server's disk hangs mid-upload while sshd still answers, so only a timeout can end the
// upload.
func TestSFTPDiskHangs(t *testing.T) {
	t.Parallel()
	s := sshd.New(t, sshd.Options{Room: 200_000, Hangs: true})
	c := sftpAt(t, s, t.TempDir())
	config, err := ServerConfig(bg, c, "")
	if err != nil {
		t.Fatal(err)
	}
	config.Patience = 2 * time.Second
	p, err := OnServer(bg, c, config)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	if _, err := p.Send(bg, newBackup(t, t.TempDir(), aday, 1<<20), sealed); err == nil || !strings.Contains(err.Error(), "has not answered for 2s") {
		t.Errorf("%v", err)
	}
}

// A fetch trusts neither the manifest's destination nor its sizes.
func TestSFTPFetchTrustsNoManifest(t *testing.T) {
	t.Parallel()
	s := sshd.New(t, sshd.Options{})
	dir, here := t.TempDir(), t.TempDir()
	p := opens(t, sftpAt(t, s, dir))
	e := newBackup(t, t.TempDir(), aday, 0)
	if _, err := p.Send(bg, e, sealed); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(dir, "prod"), filepath.Join(dir, "test")); err != nil {
		t.Fatal(err)
	}
	if _, err := p.Fetch(bg, "test/"+backup.Name(aday), here, opened); err == nil || !strings.Contains(err.Error(), `names cluster "prod"`) {
		t.Errorf("among another cluster's: %v", err)
	}
	if left, err := os.ReadDir(here); err != nil || len(left) > 0 {
		t.Errorf("there is %v, %v", left, err)
	}

	if _, err := p.Send(bg, e, sealed); err != nil {
		t.Fatal(err)
	}
	endless := only(t, dir, "prod", backup.Name(aday), "snapshot.*")
	if err := os.Remove(endless); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("/dev/zero", endless); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(bg, 5*time.Second)
	defer cancel()
	var damaged *backup.DamagedError
	if _, err := p.Fetch(ctx, "prod/"+backup.Name(aday), here, opened); !errors.As(err, &damaged) {
		t.Errorf("without an end: %v", err)
	}
}
