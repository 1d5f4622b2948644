package copies

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/test/fake/s3server"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

// place is a location whose files a test can reach behind its back.
type place struct {
	*Place
	root string
}

// kinds opens a new location of each kind outside the cluster.
var kinds = map[string]func(*testing.T) place{
	"SFTP":                   func(t *testing.T) place { return onSFTP(t, sshd.Options{}) },
	"SFTP on object storage": func(t *testing.T) place { return onSFTP(t, sshd.Options{ObjectStorage: true}) },
	"S3": func(t *testing.T) place {
		s := s3server.NewMock(t)
		return place{opens(t, s.Copy), s.Root}
	},
}

func onSFTP(t *testing.T, o sshd.Options) place {
	root := t.TempDir()
	return place{opens(t, sftpAt(t, sshd.New(t, o), root)), root}
}

func atEachKind(t *testing.T, test func(*testing.T, place)) {
	t.Helper()
	for name, open := range kinds {
		t.Run(name, func(t *testing.T) { test(t, open(t)) })
	}
}

func (p place) send(t *testing.T, e backup.Entry) {
	t.Helper()
	if there, err := p.Send(bg, e, sealed); there || err != nil {
		t.Fatalf("send: there %v, %v", there, err)
	}
}

func (p place) file(t *testing.T, pattern string) string {
	t.Helper()
	return only(t, p.root, "prod", "2*", pattern)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contentOf(t testing.TB, file string) []byte {
	t.Helper()
	data, err := os.ReadFile(file)
	must(t, err)
	return data
}

// wantSound demands that a location has one copy, which is that backup and has no spare files.
func wantSound(t *testing.T, p *Place, e backup.Entry) {
	t.Helper()
	found, err := p.List(bg, "prod")
	if err != nil || len(found) != 1 || found[0].Incomplete != nil || found[0].Manifest.Digest != e.Manifest.Digest {
		t.Fatalf("copies: %+v, %v", found, err)
	}
	if c := found[0]; len(c.sizes) != len(e.Manifest.Parts())+1 || c.receipt == nil {
		t.Errorf("files: %v", c.sizes)
	}
	must(t, found[0].Check(bg))
	r, err := p.Fetch(bg, found[0].Dir, t.TempDir(), opened)
	must(t, err)
	if !bytes.Equal(contentOf(t, filepath.Join(r.Path, backup.SnapshotFile)), contentOf(t, filepath.Join(e.Path, backup.SnapshotFile))) {
		t.Error("the fetched snapshot differs")
	}
}

func TestNoObjectCanBeReadAtADestination(t *testing.T) {
	t.Parallel()
	e := newBackup(t, t.TempDir(), aday, 0)
	plain := contentOf(t, filepath.Join(e.Path, backup.SnapshotFile))
	atEachKind(t, func(t *testing.T, p place) {
		if _, err := p.Send(bg, e, backup.Seal{}); !errors.Is(err, errUnsealed) {
			t.Errorf("without a seal: %v", err)
		}
		p.send(t, e)
		must(t, filepath.WalkDir(p.root, func(file string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() && bytes.Contains(contentOf(t, file), []byte(configMapText)) {
				t.Errorf("%s has the ConfigMap's text", file)
			}
			return err
		}))
		if !bytes.Equal(contentOf(t, p.file(t, "manifest.json")), contentOf(t, filepath.Join(e.Path, backup.ManifestFile))) {
			t.Error("the manifest has changed")
		}
		// As with age -d and zstd -d.
		stored := contentOf(t, p.file(t, "snapshot.*.db.zst.age"))
		packed, err := age.Decrypt(bytes.NewReader(stored), opened.Openers...)
		must(t, err)
		unpacked, err := zstd.NewReader(packed)
		must(t, err)
		defer unpacked.Close()
		if got, err := io.ReadAll(unpacked); err != nil || !bytes.Equal(got, plain) || len(stored) > len(plain)/4 {
			t.Errorf("%d bytes unpack to %d, want %d: %v", len(stored), len(got), len(plain), err)
		}
		wantSound(t, p.Place, e)
	})
}

func flip(at func(size int) int) func(*testing.T, string) {
	return func(t *testing.T, file string) {
		data := contentOf(t, file)
		data[at(len(data))] ^= 1
		must(t, os.WriteFile(file, data, 0o600))
	}
}

func cutTo(size int64) func(*testing.T, string) {
	return func(t *testing.T, file string) { must(t, os.Truncate(file, size)) }
}

func lose(t *testing.T, file string) { must(t, os.Remove(file)) }

func TestAMissingIdentityIsNoDamage(t *testing.T) {
	t.Parallel()
	p, dir := onSFTP(t, sshd.Options{}), "prod/"+backup.Name(aday)
	p.send(t, newBackup(t, t.TempDir(), aday, 0))
	_, strangers := newIdentity()
	for _, want := range []backup.Expected{{}, strangers} {
		if _, err := p.Fetch(bg, dir, t.TempDir(), want); !errors.Is(err, ErrNoIdentity) || IsDamage(err) || !strings.Contains(err.Error(), "--identity FILE") {
			t.Errorf("with %d identities: %v", len(want.Openers), err)
		}
	}
	flip(func(int) int { return 28 })(t, p.file(t, "snapshot.*")) // in the recipient's stanza
	if _, err := p.Fetch(bg, dir, t.TempDir(), opened); errors.Is(err, ErrNoIdentity) || !IsDamage(err) {
		t.Errorf("with a damaged header: %v", err)
	}
}

func TestADamagedCopyIsFoundAndReplaced(t *testing.T) {
	t.Parallel()
	e := newBackup(t, t.TempDir(), aday, 100_000)
	middle := flip(func(size int) int { return size / 2 })
	rows := []struct {
		name, file      string
		harm            func(*testing.T, string)
		listed, fetches bool
	}{
		{"no snapshot", "snapshot.*", lose, true, false},
		{"an empty snapshot", "snapshot.*", cutTo(0), true, false},
		{"a cut snapshot", "snapshot.*", cutTo(80_000), true, false},
		{"a changed snapshot", "snapshot.*", middle, false, false},
		{"no receipt", "sealed.*", lose, true, true},
		{"a cut receipt", "sealed.*", cutTo(20), true, true},
		{"no manifest", "manifest.json", lose, true, false},
		{"a cut manifest", "manifest.json", cutTo(20), true, false},
		{"a changed manifest", "manifest.json", middle, true, false},
	}
	rival := newBackup(t, t.TempDir(), aday, 0)
	atEachKind(t, func(t *testing.T, p place) {
		p.send(t, e)
		for _, r := range rows {
			r.harm(t, p.file(t, r.file))
			entries, err := p.Backups(bg, "prod")
			if err != nil || len(entries) != 1 || entries[0].Manifest.Digest != e.Manifest.Digest || (entries[0].Incomplete != nil) != r.listed {
				t.Fatalf("%s: listed as %+v, %v", r.name, entries, err)
			}
			if _, err := p.Fetch(bg, entries[0].Path, t.TempDir(), opened); (err == nil) != r.fetches || r.file == "snapshot.*" && !IsDamage(err) {
				t.Errorf("%s: fetch: %v", r.name, err)
			}
			if _, err := p.Send(bg, rival, sealed); !errors.Is(err, ErrNameTaken) {
				t.Fatalf("%s: another backup: %v", r.name, err)
			}
			p.send(t, e)
			wantSound(t, p.Place, e)
		}
	})
}

// Once it is sealed, nobody could tell without the identity.
func TestADamagedOriginalIsNotSent(t *testing.T) {
	t.Parallel()
	e := newBackup(t, t.TempDir(), aday, 0)
	flip(func(size int) int { return size / 2 })(t, filepath.Join(e.Path, backup.SnapshotFile))
	atEachKind(t, func(t *testing.T, p place) {
		if _, err := p.Send(bg, e, sealed); err == nil || !strings.Contains(err.Error(), "the original "+e.Path) {
			t.Errorf("send: %v", err)
		}
		if found, err := p.List(bg, "prod"); err != nil || len(found) > 0 {
			t.Errorf("%+v, %v", found, err)
		}
	})
}

// Anybody who can write there can also encrypt for the recipient.
func TestAFetchUnpacksNoMoreThanTheManifestSays(t *testing.T) {
	t.Parallel()
	p, e := onSFTP(t, sshd.Options{}), newBackup(t, t.TempDir(), aday, 0)
	p.send(t, e)
	var large bytes.Buffer
	must(t, writeSealed(&large, sealed, func(w io.Writer) error {
		_, err := w.Write(make([]byte, 8<<20))
		return err
	}))
	must(t, os.WriteFile(p.file(t, "snapshot.*"), large.Bytes(), 0o600))
	if _, err := p.Fetch(bg, "prod/"+backup.Name(aday), t.TempDir(), opened); !IsDamage(err) || !strings.Contains(err.Error(), " 1 more than expected") {
		t.Error(err)
	}
}

func TestTwoMastersSendOneBackupAtOnce(t *testing.T) {
	t.Parallel()
	e, twin := newBackup(t, t.TempDir(), aday, 0), filepath.Join(t.TempDir(), backup.Name(aday))
	must(t, os.CopyFS(twin, os.DirFS(e.Path)))
	atEachKind(t, func(t *testing.T, p place) {
		for round := range 6 { // the later ones replace a damaged copy
			if round < 2 {
				must(t, os.RemoveAll(filepath.Join(p.root, "prod")))
			} else {
				cutTo(10)(t, p.file(t, "snapshot.*"))
			}
			finish := [2]func() error{sendSnapshot(*p.Place, e), sendSnapshot(*p.Place, backup.Read(twin))}
			must(t, finish[round%2]())
			must(t, finish[1-round%2]())
			wantSound(t, p.Place, e)
		}
	})
}

// testdata/plain is a location as the last release without seals wrote it.
func TestAPlainCopyOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	e := backup.Read(only(t, "testdata", "plain", "prod", "*"))
	rival := newBackup(t, t.TempDir(), e.Manifest.Time, 0)
	atEachKind(t, func(t *testing.T, p place) {
		put := func() Copy {
			must(t, os.RemoveAll(filepath.Join(p.root, "prod")))
			must(t, os.CopyFS(p.root, os.DirFS("testdata/plain")))
			found, err := p.List(bg, "prod")
			if err != nil || len(found) != 1 || found[0].Err != nil || found[0].Incomplete != nil {
				t.Fatalf("%+v, %v", found, err)
			}
			return found[0]
		}
		c := put()
		must(t, c.Check(bg))
		if r, err := p.Fetch(bg, c.Dir, t.TempDir(), backup.Expected{Cluster: "prod"}); err != nil || !r.Whole {
			t.Errorf("fetch: %+v, %v", r, err)
		}
		if there, err := p.Send(bg, e, sealed); !there || err != nil {
			t.Errorf("send: there %v, %v", there, err)
		}
		must(t, c.Remove(bg))
		if left, _ := filepath.Glob(filepath.Join(p.root, "prod", "*", "*")); len(left) > 0 {
			t.Errorf("left: %q", left)
		}
		for _, file := range e.Manifest.Parts() {
			put()
			cutTo(10)(t, p.file(t, file))
			if found, err := p.List(bg, "prod"); err != nil || len(found) != 1 || found[0].Err == nil && found[0].Incomplete == nil {
				t.Errorf("%s is cut: %+v, %v", file, found, err)
			}
			if _, err := p.Send(bg, rival, sealed); !errors.Is(err, ErrNameTaken) {
				t.Errorf("%s is cut: another backup: %v", file, err)
			}
			p.send(t, e)
			found, err := p.List(bg, "prod")
			if err != nil || len(found) != 1 || found[0].Check(bg) != nil || found[0].sizes[backup.SnapshotFile] > 0 {
				t.Errorf("%s was cut: %+v, %v", file, found, err)
			}
		}
	})
}

func TestEveryKindOfLocationKeepsCopiesAndFiles(t *testing.T) {
	t.Parallel()
	atEachKind(t, func(t *testing.T, p place) {
		roundTrip(t, p.Place, 1000)
		for _, text := range []string{"cut", "the whole file"} {
			must(t, p.WriteFile(bg, "prod/log/file", []byte(text)))
			if got, err := p.ReadFile(bg, "prod/log/file"); err != nil || string(got) != text {
				t.Errorf("%q, %v", got, err)
			}
		}
		for range 2 {
			must(t, p.RemoveFile(bg, "prod/log/file"))
		}
		must(t, p.Probe(bg, "prod"))
		if left, _ := filepath.Glob(filepath.Join(p.root, "prod", ".*", "*")); len(left) > 0 {
			t.Errorf("left: %q", left)
		}
	})
}

func TestATildeIsTheHome(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	p := opens(t, sftpAt(t, sshd.New(t, sshd.Options{Home: home}), "/~/etcd/copies"))
	if root := p.files.(*server).root; filepath.IsAbs(root) { // nothing must be written there
		t.Fatalf("the root is %s", root)
	}
	roundTrip(t, p, 1000)
	only(t, home, "etcd", "copies", "prod", "*", "manifest.json")
}
