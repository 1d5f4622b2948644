package ferry

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// thisMachine runs the real scripts, with only the programs in path.
type thisMachine struct {
	host.Host
	path    string
	crossed int64 // bytes of the streams
}

func machineWith(t *testing.T, optional ...string) *thisMachine {
	t.Helper()
	dir := t.TempDir()
	needed := "bash sh perl gzip dd tail head stat cut od tr sync mv rm ln mkdir mktemp flock sha256sum df dirname base64"
	for _, name := range append(strings.Fields(needed), optional...) {
		found, err := exec.LookPath(name)
		if err != nil && name == "zstd" { // this machine then tries gzip twice
			continue
		}
		if err := errors.Join(err, os.Symlink(found, filepath.Join(dir, name))); err != nil {
			t.Fatal(err)
		}
	}
	return &thisMachine{path: dir}
}

func (m *thisMachine) Name() string { return "cp-1" }

func (m *thisMachine) Write(p []byte) (int, error) {
	m.crossed += int64(len(p))
	return len(p), nil
}

func (m *thisMachine) Run(ctx context.Context, cmd host.Command) ([]byte, error) {
	var out, said bytes.Buffer
	c := exec.CommandContext(ctx, cmd.Argv[0], cmd.Argv[1:]...)
	c.Env, c.Stdin, c.Stdout, c.Stderr = []string{"PATH=" + m.path}, cmd.Stdin, &out, &said
	if cmd.Stdout != nil {
		c.Stdin, c.Stdout = io.TeeReader(cmd.Stdin, m), io.MultiWriter(cmd.Stdout, m)
	}
	if err := c.Run(); err != nil {
		return nil, &host.RunError{Host: m.Name(), Code: c.ProcessState.ExitCode(), Stderr: said.String()}
	}
	return out.Bytes(), nil
}

func (m *thisMachine) Query(ctx context.Context, argv ...string) ([]byte, error) {
	return m.Run(ctx, host.Command{Argv: argv})
}

func put(t *testing.T, file string, content []byte) string {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, content, 0o600)); err != nil {
		t.Fatal(err)
	}
	return file
}

func holds(file string, want []byte) bool {
	got, err := os.ReadFile(file)
	return err == nil && bytes.Equal(got, want)
}

// halfRandom returns 2 MiB that shrink to about half.
func halfRandom() []byte {
	data := make([]byte, 2<<20)
	random := rand.NewChaCha8([32]byte{})
	for piece := range slices.Chunk(data, 8<<10) {
		_, _ = random.Read(piece[:4<<10]) // never fails
	}
	return data
}

func sourceOf(data []byte) Source {
	return func(_ context.Context, offset int64) (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(data[offset:])), nil
	}
}

func fileFor(t *testing.T, data []byte) File {
	return File{Path: filepath.Join(t.TempDir(), "restore", "a.db"), Sum: fmt.Sprintf("%x", sha256.Sum256(data)), Size: int64(len(data))}
}

func TestAnUploadIsCompressedAndContinues(t *testing.T) {
	t.Parallel()
	data := halfRandom()
	for _, row := range []struct {
		says  string
		tools []string
		there []byte
		most  int64
	}{
		{"with gzip", nil, nil, 1200 << 10},
		{"with zstd, after the first half", []string{"zstd", "openssl"}, data[:1<<20], 600 << 10},
		{"a damaged part is sent again", nil, make([]byte, 1<<20), 1800 << 10},
		{"a part that is too long is dropped", nil, make([]byte, 3<<20), 1200 << 10},
	} {
		h, f := machineWith(t, row.tools...), fileFor(t, data)
		put(t, f.Path+".part", row.there)
		if err := Upload(t.Context(), h, f, sourceOf(data)); err != nil || !holds(f.Path, data) || h.crossed > row.most {
			t.Errorf("%s: %v, %d bytes crossed, want at most %d", row.says, err, h.crossed, row.most)
		}
	}
}

func TestAFileWithAWrongSumGetsNoName(t *testing.T) {
	t.Parallel()
	h, f := machineWith(t), fileFor(t, []byte("text"))
	other := put(t, filepath.Join(t.TempDir(), "other"), []byte("next"))
	for _, err := range []error{Upload(t.Context(), h, f, sourceOf([]byte("next"))), Link(t.Context(), h, other, f)} {
		if left, _ := os.ReadDir(filepath.Dir(f.Path)); !exited(err, exitWrongSum) || len(left) > 0 {
			t.Errorf("%v; left %v", err, left)
		}
	}
	if !holds(other, []byte("next")) {
		t.Error("the original of the link has changed")
	}
}

func TestADownloadIsCompressedAndContinues(t *testing.T) {
	t.Parallel()
	data := halfRandom()
	file := put(t, filepath.Join(t.TempDir(), "snapshot.db"), data)
	for _, h := range []*thisMachine{machineWith(t), machineWith(t, "zstd")} {
		var got bytes.Buffer
		if err := Download(t.Context(), h, file, 1<<20, 2<<20, &got); err != nil || !bytes.Equal(got.Bytes(), data[1<<20:]) || h.crossed > 600<<10 {
			t.Errorf("%v, %d bytes arrived as %d", err, got.Len(), h.crossed)
		}
		if err := Download(t.Context(), h, file+"x", 0, 2<<20, io.Discard); err == nil || !strings.Contains(err.Error(), "No such file") {
			t.Errorf("a missing file: %v", err)
		}
	}
}

func TestAPieceOpensOnlyWithItsKey(t *testing.T) {
	t.Parallel()
	data := halfRandom()
	h, store, f := machineWith(t, "openssl"), t.TempDir(), fileFor(t, data)
	file := put(t, filepath.Join(t.TempDir(), "snapshot.db"), data)
	said, err := call(t.Context(), h, "key\n", "seal", file, "1048576", "1048576", "zstd", store)
	if err != nil || len(said) != 3 || said[2] != "gzip" {
		t.Fatalf("%q: %v", said, err)
	}
	sealed, err := os.ReadFile(filepath.Join(store, said[0]))
	if err != nil || fmt.Sprintf("%x %d", sha256.Sum256(sealed), len(sealed)) != said[0]+" "+said[1] || len(sealed) > 600<<10 {
		t.Fatalf("%q names %d bytes: %v", said, len(sealed), err)
	}
	for key, opens := range map[string]bool{"key\n": true, "other\n": false} {
		put(t, f.Path+".part", data[:1<<20])
		put(t, f.Path+".piece", sealed)
		if _, err := call(t.Context(), h, key, "unseal", f.Path, "1048576", "gzip"); (err == nil) != opens || holds(f.Path+".part", data) != opens {
			t.Errorf("with %q: %v", key, err)
		}
	}
}

// randomSnapshot has overwritten and deleted keys, values of several pages, and Secrets under two keys.
func randomSnapshot(t *testing.T, r *rand.Rand) []byte {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(t.TempDir(), "db"), 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	revision := func(n int) []byte {
		return append(binary.BigEndian.AppendUint64(nil, uint64(n)), "_\x00\x00\x00\x00\x00\x00\x00\x00"...)
	}
	var out bytes.Buffer
	err = db.Update(func(tx *bbolt.Tx) (err error) {
		set := func(bucket string, key, value []byte) {
			b, creating := tx.CreateBucketIfNotExists([]byte(bucket))
			if err = errors.Join(err, creating); err == nil {
				err = b.Put(key, value)
			}
		}
		set("meta", []byte("consistent_index"), make([]byte, 8))
		set("meta", []byte("scheduledCompactRev"), revision(r.IntN(5)))
		set("members", fmt.Appendf(nil, "%x", r.Uint64()), []byte("{}"))
		set("members", fmt.Appendf(nil, "%x", r.Uint64()), []byte("{}"))
		for i := range 1 + r.IntN(1<<r.IntN(12)) {
			kind := []string{"secrets/a", "minions", "pods/a"}[r.IntN(3)]
			kv, name := &mvccpb.KeyValue{Key: fmt.Appendf(nil, "/registry/%s/%d", kind, r.IntN(200))}, revision(i+1<<33)
			if i%64 == 1 {
				kv.Key = []byte("/registry" + backup.TrialKey)
			}
			if r.IntN(5) == 0 {
				name = append(name, 't')
			} else {
				kv.ModRevision, kv.Lease = int64(i), r.Int64()
				kv.Value = append(fmt.Appendf(nil, "k8s:enc:secretbox:v1:key%d:", r.IntN(2)), make([]byte, r.IntN(1<<r.IntN(15)))...)
			}
			value, encoding := proto.Marshal(kv)
			err = errors.Join(err, encoding)
			set("key", name, value)
		}
		return err
	})
	if err := errors.Join(err, db.View(func(tx *bbolt.Tx) error { _, err := tx.WriteTo(&out); return err })); err != nil {
		t.Fatal(err)
	}
	sum := sha256.Sum256(out.Bytes())
	return append(out.Bytes(), sum[:]...)
}

func TestAMasterReadsASnapshotAsThisMachineDoes(t *testing.T) {
	t.Parallel()
	h := machineWith(t)
	for seed := range uint64(16) {
		data := randomSnapshot(t, rand.New(rand.NewPCG(seed, 0)))
		file := put(t, filepath.Join(t.TempDir(), "snapshot.db"), data)
		contents, _, err := backup.Inspect(t.Context(), file, nil)
		records, reading := backup.Records(file, func(key string) bool { return !strings.Contains(key, "/pods/") })
		got, inspecting := Inspect(t.Context(), h, file, 0, true)
		if err := errors.Join(err, reading, inspecting); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		for key := range records {
			if strings.Contains(key, "/minions/") || strings.HasSuffix(key, backup.TrialKey) {
				records[key] = []byte{}
			}
		}
		trailer := fmt.Sprintf("%x", data[len(data)-sha256.Size:])
		want := Inspection{backup.Reading{Bytes: int64(len(data)), SHA256: trailer, Trailer: trailer, Contents: contents}, fileFor(t, data).Sum, records}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("seed %d:\n%s", seed, diff)
		}
	}
}

func TestAMasterFindsDamage(t *testing.T) {
	t.Parallel()
	h, unreadable := machineWith(t), 0
	for seed := range uint64(24) {
		r := rand.New(rand.NewPCG(seed, 1))
		data := randomSnapshot(t, r)
		page := os.Getpagesize()
		for at := 2 * page; at+page < len(data); at += page * (1 + r.IntN(3)) {
			data[at+8+r.IntN(40)] ^= 1 << r.IntN(8) // in a page's header or its first elements
		}
		got, err := Inspect(t.Context(), h, put(t, filepath.Join(t.TempDir(), "snapshot.db"), data), 0, true)
		if _, refusal := got.Snapshot(nil); err != nil || refusal == nil {
			t.Errorf("seed %d: %v, %+v", seed, err, got.Reading)
		}
		if got.Damage != "" {
			unreadable++
		}
	}
	if unreadable == 0 {
		t.Error("only the sums have shown the damage")
	}
}

// slowDisk is a host on which saving reads a megabyte a second until it stops, and ends after an hour.
type slowDisk struct {
	host.Host
	began time.Time
	stops time.Duration
}

func (slowDisk) Name() string { return "cp-1" }

func (d slowDisk) Query(context.Context, ...string) ([]byte, error) {
	return fmt.Appendln(nil, int(min(time.Since(d.began), d.stops).Seconds())<<20), nil
}

func (slowDisk) Run(ctx context.Context, _ host.Command) ([]byte, error) {
	if !phase.Pause(ctx, time.Hour) {
		return nil, ctx.Err()
	}
	return []byte("32\n"), nil
}

func TestSavingEndsOnlyWhenItStalls(t *testing.T) {
	t.Parallel()
	for stops, want := range map[time.Duration]string{
		time.Hour:        "<nil>",
		20 * time.Minute: "cp-1 saves the snapshot, but has made no progress for 5m0s; its etcd may have stopped sending, or the disk may be hanging",
	} {
		synctest.Test(t, func(t *testing.T) {
			if _, err := Save(t.Context(), slowDisk{began: time.Now(), stops: stops}, Saving{File: "/a/b", Bytes: 3600 << 20}); fmt.Sprint(err) != want {
				t.Errorf("progress for %s: %v", stops, err)
			}
		})
	}
}
