package sshhost

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/test/fake/sshd"
	"github.com/ha-install/ha-install/test/helper/stopwatch"
)

// operators are connections to one host that share its directories, as two
// runs of the program do.
func operators(t testing.TB, n int) ([]*SSH, *sshd.Server) {
	t.Helper()
	first, s := dial(t, sshd.Options{}, "ops")
	all := []*SSH{first}
	for len(all) < n {
		h := must[*SSH](t)(Dial(testContext(t), configFor(t, s, "ops")))
		t.Cleanup(func() { h.Close() })
		h.stepsDir, h.lockDir, h.journalDir = first.stepsDir, first.lockDir, first.journalDir
		all = append(all, h)
	}
	for _, h := range all {
		h.lockExpiry = time.Hour // so that no lock ends because the machine is busy
	}
	return all, s
}

// shortExpiry is for the tests of heartbeats.
const shortExpiry = 3 * time.Second

func holderOf(operation string) host.Holder {
	return host.Holder{Operation: operation, Command: `ha-install apply clusters\new.yaml`, Operator: operation + "@laptop", PID: 4711, Since: time.Unix(1700000000, 0).UTC()}
}

// locked locks a host and raises its epoch.
func locked(t testing.TB, h *SSH, operation, epoch string, hooks host.LockHooks) host.Lock {
	t.Helper()
	l := must[host.Lock](t)(h.Lock(testContext(t), holderOf(operation), hooks))
	if err := l.Raise(testContext(t), epoch); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Release)
	return l
}

// awaitLock locks a host as soon as it is free.
func awaitLock(t testing.TB, h *SSH, operation string) host.Lock {
	t.Helper()
	began := time.Now()
	for {
		l, err := h.Lock(testContext(t), holderOf(operation), host.LockHooks{})
		var busy *host.BusyError
		if err == nil {
			t.Cleanup(l.Release)
			return l
		}
		if !errors.As(err, &busy) || time.Since(began) > 20*time.Second {
			t.Fatal(err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func TestSecondOperatorIsRefusedAndToldTheHolder(t *testing.T) {
	h, _ := operators(t, 2)
	first := locked(t, h[0], "one", "1.one", host.LockHooks{})
	if first.Epoch() != "0" || !first.Fresh() {
		t.Errorf("epoch %q, fresh %t", first.Epoch(), first.Fresh())
	}
	if by := must[*host.BusyError](t)(h[1].Holder(testContext(t))); by == nil || by.Holder != holderOf("one") {
		t.Errorf("the holder is %+v", by)
	}
	time.Sleep(1100 * time.Millisecond)
	stopwatch.Within(t, time.Second, "the refusal", func() {
		_, err := h[1].Lock(testContext(t), holderOf("two"), host.LockHooks{})
		var busy *host.BusyError
		if !errors.As(err, &busy) || busy.Holder != holderOf("one") || busy.Host != "cp-1" || busy.Age < time.Second {
			t.Errorf("%v: %+v", err, busy)
		}
	})
	first.Release()
	if by := must[*host.BusyError](t)(h[1].Holder(testContext(t))); by != nil {
		t.Errorf("after its release it is held by %+v", by)
	}
	second := must[host.Lock](t)(h[1].Lock(testContext(t), holderOf("two"), host.LockHooks{})) // at once
	defer second.Release()
	if second.Epoch() != "1.one" {
		t.Errorf("the epoch is %q: it must outlive its holder", second.Epoch())
	}
}

func TestALockEndsWithItsHolder(t *testing.T) {
	for name, row := range map[string]struct {
		signal                  syscall.Signal
		expiry, atLeast, atMost time.Duration
	}{
		"it is killed": {syscall.SIGKILL, time.Hour, 0, 3 * time.Second},
		"it is frozen": {syscall.SIGSTOP, shortExpiry, 2 * time.Second, 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			stopwatch.WithinAfter(t, row.atMost, "the end of the lock", func() func() {
				h, s := operators(t, 1)
				h[0].lockExpiry = row.expiry
				newProcess(t, h[0], s).signal(t, row.signal)
				began := time.Now()
				return func() {
					awaitLock(t, h[0], "two")
					if took := time.Since(began); took < row.atLeast {
						t.Errorf("it was free after %s", took)
					}
				}
			})
		})
	}
}

func TestOneOfManyConcurrentLocksWins(t *testing.T) {
	h, _ := operators(t, 6)
	var won atomic.Int32
	var all sync.WaitGroup
	for i, one := range h {
		all.Go(func() {
			_, err := one.Lock(testContext(t), holderOf(fmt.Sprint("op-", i)), host.LockHooks{})
			var busy *host.BusyError
			switch {
			case err == nil:
				won.Add(1)
			case !errors.As(err, &busy) || !strings.HasPrefix(busy.Holder.Operation, "op-"):
				t.Errorf("%v", err)
			}
		})
	}
	all.Wait()
	if won.Load() != 1 {
		t.Errorf("%d of %d hold the host", won.Load(), len(h))
	}
}

// tryEveryChange tries every method that changes a host; each leaves a trace in dir.
func tryEveryChange(ctx context.Context, h *SSH, dir string) map[string]error {
	did := map[string]error{}
	_, did["Run"] = h.Run(ctx, host.Command{Argv: []string{"touch", dir + "/run"}})
	_, did["Run with input"] = h.Run(ctx, host.Command{Argv: []string{"tee", dir + "/fed"}, Stdin: strings.NewReader("x")})
	_, did["Upload"] = h.Upload(ctx, host.File{Path: dir + "/new/upload", Mode: 0o600, Content: []byte("x")})
	_, did["MoveAside"] = h.MoveAside(ctx, dir+"/precious")
	_, did["Step"] = h.Step(ctx, host.Step{ID: "late", Argv: []string{"touch", dir + "/step"}})
	return did
}

// The host rejects every change once another operation has raised the epoch.
func TestFrozenHolderIsFenced(t *testing.T) {
	ctx := testContext(t)
	h, s := operators(t, 1)
	h[0].lockExpiry = shortExpiry
	sleeper := newProcess(t, h[0], s)
	h[0].lockExpiry = time.Hour
	write(t, sleeper.dir+"/precious", "old")
	sleeper.signal(t, syscall.SIGSTOP)
	second := awaitLock(t, h[0], "two")
	if second.Epoch() != "1.one" {
		t.Errorf("epoch %q", second.Epoch())
	}
	if err := second.Raise(ctx, "2.two"); err != nil {
		t.Fatal(err)
	}
	sleeper.signal(t, syscall.SIGCONT)
	said := sleeper.act(t)
	for _, way := range []string{"told", "Run", "Run with input", "Upload", "MoveAside", "Step"} {
		if want := way + ": cp-1: another operation took over: two@laptop (ha-install apply clusters\\new.yaml, pid 4711), started "; !strings.HasPrefix(said[way], want) {
			t.Errorf("%q, want %q", said[way], want)
		}
	}
	left := must[[]os.DirEntry](t)(os.ReadDir(sleeper.dir))
	if len(left) != 1 || left[0].Name() != "precious" {
		t.Errorf("the sleeper changed something: %v", left)
	}
	for way, err := range tryEveryChange(ctx, h[0], sleeper.dir) {
		if err != nil {
			t.Errorf("the new holder: %s: %v", way, err)
		}
	}
}

// Another operation raises the epoch during the transfer. The file must not be installed.
func TestUploadIsFencedDuringTheTransfer(t *testing.T) {
	ctx := testContext(t)
	h, _ := operators(t, 2)
	first := locked(t, h[0], "one", "1.one", host.LockHooks{})
	name := filepath.Join(t.TempDir(), "f")
	_, err := h[0].Upload(ctx, host.File{
		Path: name, Mode: 0o600, Sum: fmt.Sprintf("%x", sha256.Sum256([]byte("late"))), Size: 4,
		Open: func() (io.ReadCloser, error) {
			first.Release()
			locked(t, h[1], "two", "2.two", host.LockHooks{})
			return io.NopCloser(strings.NewReader("late")), nil
		},
	})
	var fenced *host.FencedError
	if !errors.As(err, &fenced) || fenced.By != holderOf("two") {
		t.Errorf("%v", err)
	}
	if _, err := os.Stat(name); err == nil {
		t.Error("it was put in place")
	}
}

func TestALostConnectionTakesTheLockAgain(t *testing.T) {
	h, s := operators(t, 2)
	h[0].lockExpiry = shortExpiry
	l := locked(t, h[0], "one", "1.one", host.LockHooks{Fenced: func(e *host.FencedError) { t.Errorf("%v", e) }})
	before := s.Connections()
	s.Drop()
	deadline := time.Now().Add(10 * time.Second)
	for s.Connections() == before || !holds(h[1], "one") {
		if time.Now().After(deadline) {
			t.Fatal("the lock was not taken again")
		}
		time.Sleep(50 * time.Millisecond)
	}
	time.Sleep(shortExpiry) // longer than the last heartbeat is valid
	if !l.Fresh() {
		t.Error("the lock has no fresh heartbeat")
	}
	if _, err := h[0].Run(testContext(t), host.Command{Argv: []string{"true"}}); err != nil {
		t.Error(err)
	}
}

// holds says whether the operation holds the host.
func holds(h *SSH, operation string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	l, err := h.Lock(ctx, holderOf("looker"), host.LockHooks{})
	if err == nil {
		l.Release()
		return false
	}
	var busy *host.BusyError
	return errors.As(err, &busy) && busy.Holder.Operation == operation
}

// The host does not notice the lost connection. The new one must not wait for the old lock
// to expire.
func TestASessionThatIsCutOffIsTakenOver(t *testing.T) {
	stopwatch.WithinAfter(t, 2*time.Second, "the takeover", func() func() {
		h, s := operators(t, 1)
		newProcess(t, h[0], s).signal(t, syscall.SIGSTOP)
		return func() {
			l := must[host.Lock](t)(h[0].Lock(testContext(t), holderOf("one"), host.LockHooks{}))
			t.Cleanup(l.Release)
			if l.Epoch() != "1.one" {
				t.Errorf("the epoch is %q", l.Epoch())
			}
		}
	})
}

func TestNewHolderWaitsForRunningCommands(t *testing.T) {
	ctx := testContext(t)
	h, _ := operators(t, 2)
	first := locked(t, h[0], "one", "1.one", host.LockHooks{})
	dir := t.TempDir()
	done := make(chan error, 2)
	go func() {
		_, err := h[0].Run(ctx, host.Command{Argv: []string{"sh", "-c", "echo >" + dir + "/begun; sleep 1; echo >" + dir + "/ended"}})
		done <- err
	}()
	feed, endless := io.Pipe() // the operator stops sending
	defer endless.Close()
	go func() {
		_, err := h[0].Run(ctx, host.Command{Argv: []string{"sh", "-c", "echo >" + dir + "/fed; cat >" + dir + "/half"}, Stdin: feed})
		done <- err
	}()
	awaitFile(t, dir+"/begun")
	awaitFile(t, dir+"/fed")
	first.Release()
	second := awaitLock(t, h[1], "two")
	if err := second.Raise(ctx, "2.two"); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dir + "/ended"); err != nil {
		t.Error("the epoch was raised while the previous holder's command ran")
	}
	ends := map[bool]int{}
	for range 2 {
		ends[<-done == nil]++
	}
	if ends[true] != 1 || ends[false] != 1 {
		t.Errorf("want one command finished, and the one that waits for input killed: %v", ends)
	}
}

func awaitFile(t testing.TB, name string) {
	t.Helper()
	deadline := time.Now().Add(10 * time.Second)
	for {
		if _, err := os.Stat(name); err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s did not appear", name)
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func TestReinstalledHostRejectsChanges(t *testing.T) {
	h, _ := operators(t, 1)
	locked(t, h[0], "one", "1.one", host.LockHooks{})
	if err := os.RemoveAll(h[0].lockDir); err != nil {
		t.Fatal(err)
	}
	var fenced *host.FencedError
	if _, err := h[0].Run(testContext(t), host.Command{Argv: []string{"true"}}); !errors.As(err, &fenced) || fenced.By.Operation != "" {
		t.Errorf("%v", err)
	}
}

func TestBeforeHookCanRejectAChange(t *testing.T) {
	h, _ := operators(t, 1)
	no := errors.New("not now")
	locked(t, h[0], "one", "1.one", host.LockHooks{Before: func(context.Context) error { return no }})
	name := filepath.Join(t.TempDir(), "f")
	if _, err := h[0].Run(testContext(t), host.Command{Argv: []string{"touch", name}}); !errors.Is(err, no) {
		t.Errorf("%v", err)
	}
	if _, err := os.Stat(name); err == nil {
		t.Error("the command ran anyway")
	}
}

func TestNotesArriveOnceAndInOrderAcrossLostConnections(t *testing.T) {
	h, s := operators(t, 1)
	var newest atomic.Int64
	l := locked(t, h[0], "one", "1.one", host.LockHooks{Noted: func(n int) { newest.Store(int64(n)) }})
	var want []string
	for n := 1; n <= 60; n++ {
		line := fmt.Sprintf(`{"n":%d,"text":"a \"b\" $(c) \\ 'd' %%s"}`, n)
		want = append(want, line)
		l.Note(n, line, n%10 == 0)
		if n == 30 {
			s.Drop()
		}
	}
	if err := l.Flush(testContext(t)); err != nil {
		t.Fatal(err)
	}
	if newest.Load() != 60 {
		t.Errorf("told of %d", newest.Load())
	}
	var got []string
	for line := range strings.Lines(string(must[[]byte](t)(os.ReadFile(h[0].journalDir + "/one.jsonl")))) {
		if line = strings.TrimSpace(line); len(got) == 0 || got[len(got)-1] != line {
			got = append(got, line)
		}
	}
	seen := map[string]bool{}
	var once []string
	for _, line := range got { // a resent note appears twice
		if !seen[line] {
			seen[line] = true
			once = append(once, line)
		}
	}
	if strings.Join(once, "\n") != strings.Join(want, "\n") {
		t.Errorf("got %q", once)
	}
	if info := must[os.FileInfo](t)(os.Stat(h[0].journalDir + "/one.jsonl")); info.Mode().Perm() != 0o600 {
		t.Errorf("mode %s", info.Mode())
	}
}

func TestOldJournalsAreRemoved(t *testing.T) {
	h, _ := operators(t, 1)
	if err := os.MkdirAll(h[0].journalDir, 0o700); err != nil {
		t.Fatal(err)
	}
	for i := range 60 {
		write(t, fmt.Sprintf("%s/20260101t0000%02dz-aaaaaa.jsonl", h[0].journalDir, i), "x\n")
	}
	l := locked(t, h[0], "20270101t000000z-bbbbbb", "1.b", host.LockHooks{})
	l.Note(1, "{}", true)
	if err := l.Flush(testContext(t)); err != nil {
		t.Fatal(err)
	}
	left := must[[]os.DirEntry](t)(os.ReadDir(h[0].journalDir))
	if len(left) != 51 || left[0].Name() != "20260101t000010z-aaaaaa.jsonl" {
		t.Errorf("%d are left, from %s on", len(left), left[0].Name())
	}
}

func TestTheLockGivesUpTheBallastOnlyOnAFullDisk(t *testing.T) {
	all, _ := operators(t, 1)
	h := all[0]
	ballast := filepath.Join(filepath.Dir(h.lockDir), "ballast")
	var disk syscall.Statfs_t
	if err := errors.Join(os.MkdirAll(h.lockDir, 0o700), syscall.Statfs(h.lockDir, &disk)); err != nil {
		t.Fatal(err)
	}
	// A sparse file can be larger than the free space.
	for size, stays := range map[int64]bool{4096: true, int64(disk.Blocks * uint64(disk.Bsize)): false} {
		if err := errors.Join(os.WriteFile(ballast, nil, 0o600), os.Truncate(ballast, size)); err != nil {
			t.Fatal(err)
		}
		awaitLock(t, h, fmt.Sprint("repair-", size)).Release()
		if _, err := os.Stat(ballast); (err == nil) != stays {
			t.Errorf("a ballast of %d bytes: %v", size, err)
		}
	}
}
