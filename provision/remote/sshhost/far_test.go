package sshhost

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
	"github.com/ha-install/ha-install/test/fake/slowline"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

// farAway returns a context whose link has that round trip, whatever the connections measure.
func farAway(t *testing.T, roundTrip time.Duration) context.Context {
	ctx := timing.WithLink(testContext(t))
	timing.LinkOf(ctx).Record("cp-1", roundTrip)
	return ctx
}

// dialAcross is dial through a line.
func dialAcross(t *testing.T, shape slowline.Shape) (*SSH, *sshd.Server, *slowline.Line) {
	t.Helper()
	s, line := sshd.New(t, sshd.Options{Shims: sshd.Shims(t)}), slowline.New(shape)
	t.Cleanup(line.Close)
	address := net.JoinHostPort(s.Host(), strconv.Itoa(s.Port()))
	cfg := configFor(t, s, "root")
	cfg.Port = int(netip.MustParseAddrPort(must[string](t)(line.Forward(address))).Port())
	_, key, _ := strings.Cut(strings.TrimSpace(string(must[[]byte](t)(os.ReadFile(cfg.KnownHosts[0])))), " ")
	cfg.HostKeys, cfg.KeepAlive, cfg.ConnectTimeout = []string{key}, time.Minute, time.Minute
	h := must[*SSH](t)(Dial(testContext(t), cfg))
	t.Cleanup(func() { _ = h.Close() })
	return h, s, line
}

// blockAShell starts a query that lasts until the returned function is called, which checks its answer.
func blockAShell(ctx context.Context, t *testing.T, h *SSH) (finish func()) {
	t.Helper()
	began := filepath.Join(t.TempDir(), "began")
	var query sync.WaitGroup
	query.Go(func() {
		out, err := h.Query(ctx, "sh", "-c", `echo once >>"$0"; while [ -e "$0" ]; do sleep 0.02; done; echo slow`, began)
		if string(out) != "slow\n" || err != nil {
			t.Errorf("the slow query: %q, %v", out, err)
		}
	})
	awaitFile(t, began)
	return func() {
		_ = os.Remove(began)
		query.Wait()
	}
}

func TestFarQueriesAreSentWithoutWaitingForAnswers(t *testing.T) {
	h, s, line := dialAcross(t, slowline.Shape{})
	ctx := phase.Reusing(phase.WithReadings(farAway(t, 3*time.Second)))
	finish := blockAShell(ctx, t, h)
	const queries, size = 40, 2000
	sessions := len(s.Commands())
	before, _ := line.Bytes()
	var all sync.WaitGroup
	for i := range queries {
		all.Go(func() {
			text := strings.Repeat(fmt.Sprintf("%02d", i), size/2)
			out, err := h.Query(ctx, "sh", "-c", `printf %s "$0"; printf %.2s "$0" >&2; exit "$1"`, text, strconv.Itoa(i%2))
			if failed, _ := errors.AsType[*host.RunError](err); i%2 == 0 && string(out) != text || i%2 == 1 && (failed == nil || failed.Stderr != text[:2]) {
				t.Errorf("query %d: %.10q, %.100v", i, out, err)
			}
		})
	}
	for up := before; up-before < queries*size && phase.Pause(ctx, 10*time.Millisecond); {
		up, _ = line.Bytes()
	}
	opened := len(s.Commands()) - sessions
	finish()
	if all.Wait(); opened > 0 || ctx.Err() != nil {
		t.Errorf("the queries were not sent behind the first: %d more sessions, %v", opened, ctx.Err())
	}
}

func TestASlowFarQueryHoldsUpNoRead(t *testing.T) {
	h, _ := dial(t, sshd.Options{}, "root")
	ctx, name := farAway(t, 20*time.Millisecond), filepath.Join(t.TempDir(), "file")
	defer blockAShell(phase.Reusing(phase.WithReadings(ctx)), t, h)()
	if _, err := h.ReadFile(ctx, name); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	if err := os.WriteFile(name, []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := h.ReadFile(ctx, name); string(got) != "text" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func TestFarReadsSurviveALostConnection(t *testing.T) {
	h, s := dial(t, sshd.Options{}, "root")
	ctx := farAway(t, 300*time.Millisecond)
	for range 3 {
		s.Drop()
		if got, err := h.ReadFile(ctx, s.KeyFile); len(got) == 0 || err != nil {
			t.Fatalf("%d bytes, %v", len(got), err)
		}
	}
}

func TestANewLoginOutlastsItsImpatientCaller(t *testing.T) {
	const roundTrip = 50 * time.Millisecond
	h, s, _ := dialAcross(t, slowline.Shape{RoundTrip: roundTrip})
	ctx, lost := farAway(t, 3*time.Second), h.cur
	s.Drop()
	<-lost.Done()
	for err := context.DeadlineExceeded; err != nil; {
		if ctx.Err() != nil {
			t.Fatalf("no login was finished: %v", err)
		}
		brief, cancel := context.WithTimeout(ctx, 3*roundTrip)
		_, err = h.link(brief)
		cancel()
	}
	if n := s.Connections(); n != 2 {
		t.Errorf("%d connections, want one new login", n)
	}
}

func TestNoReadingOutlivesAChangeOfTheHost(t *testing.T) {
	h, _ := dial(t, sshd.Options{}, "root")
	ctx, name := phase.Reusing(phase.WithReadings(testContext(t))), filepath.Join(t.TempDir(), "file")
	exists := func() bool { return len(must[map[string]host.FileInfo](t)(h.Stat(ctx, name))) > 0 }
	if exists() || os.WriteFile(name, nil, 0o600) != nil || exists() {
		t.Error("the host was asked twice")
	}
	if must[[]byte](t)(h.Run(ctx, host.Command{Argv: []string{"true"}})); !exists() {
		t.Error("the answer has outlived a change")
	}
}

func TestAnUnchangedProgramIsHashedOnce(t *testing.T) {
	t.Parallel()
	h, _ := dial(t, sshd.Options{}, "root")
	name := filepath.Join(t.TempDir(), "a program")
	write := func(b byte) string {
		content := bytes.Repeat([]byte{b}, 1<<20)
		if err := errors.Join(os.WriteFile(name, content, 0o755), os.Chtimes(name, time.Unix(1, 0), time.Unix(1, 0))); err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("%x", sha256.Sum256(content))
	}
	wantSum := func(when, want string, kept int) []string {
		t.Helper()
		got := must[map[string]host.FileInfo](t)(h.Stat(testContext(t), name))[name].Sum
		records := must[[]string](t)(filepath.Glob(filepath.Join(h.sumsDir, "*")))
		if got != want || len(records) != kept {
			t.Fatalf("%s: sum %s and %d records, want %s and %d", when, got, len(records), want, kept)
		}
		return records
	}
	first := write('a')
	time.Sleep(3100 * time.Millisecond) // a younger file is not remembered
	wantSum("without the lock", first, 0)
	locked(t, h, "op", "1", host.LockHooks{})
	record, planted := wantSum("under the lock", first, 1)[0], strings.Repeat("0", len(first))
	if err := os.WriteFile(record, bytes.Replace(must[[]byte](t)(os.ReadFile(record)), []byte(first), []byte(planted), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	wantSum("unchanged", planted, 1)
	wantSum("changed, with its old size and date", write('b'), 1)
}

func TestAnUploadedProgramIsNotHashedAgain(t *testing.T) {
	t.Parallel()
	h, _ := dial(t, sshd.Options{}, "root")
	locked(t, h, "op", "1", host.LockHooks{})
	f := host.File{Path: filepath.Join(t.TempDir(), "a program"), Mode: 0o755, Content: make([]byte, 8<<20)}
	must[bool](t)(h.Upload(testContext(t), f))
	records := must[[]string](t)(filepath.Glob(filepath.Join(h.sumsDir, "*")))
	if len(records) != 1 {
		t.Fatalf("the upload left the records %q, want one", records)
	}
	sum, planted := fmt.Appendf(nil, "%x", sha256.Sum256(f.Content)), strings.Repeat("0", 2*sha256.Size)
	stamp, right := bytes.CutPrefix(must[[]byte](t)(os.ReadFile(records[0])), sum)
	if err := os.WriteFile(records[0], append([]byte(planted), stamp...), 0o600); err != nil || !right {
		t.Fatalf("the record lacks the program's sum, or cannot be written: %v", err)
	}
	if got := must[map[string]host.FileInfo](t)(h.Stat(testContext(t), f.Path))[f.Path].Sum; got != planted {
		t.Errorf("the sum is %s, want that of the record", got)
	}
}
