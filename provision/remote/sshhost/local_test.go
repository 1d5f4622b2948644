package sshhost

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// beside returns the machine of an operator's connection, as a program on it sees it.
func beside(operator *SSH) *SSH {
	h := Local("cp-1").(*SSH)
	h.stepsDir, h.lockDir, h.journalDir, h.sumsDir = operator.stepsDir, operator.lockDir, operator.journalDir, operator.sumsDir
	return h
}

func TestALocalProgramAndAnOperatorExcludeEachOther(t *testing.T) {
	all, _ := operators(t, 1)
	operator, local := all[0], beside(all[0])
	refused := func(h *SSH, by string) {
		t.Helper()
		_, err := h.Lock(testContext(t), holderOf("late"), host.LockHooks{})
		if busy, is := errors.AsType[*host.BusyError](err); !is || busy.Holder != holderOf(by) {
			t.Fatalf("while %s has the lock: %v", by, err)
		}
	}
	timer := locked(t, local, "timer", "1.timer", host.LockHooks{})
	refused(operator, "timer")
	timer.Release()

	apply := awaitLock(t, operator, "apply")
	if err := apply.Raise(testContext(t), "2.apply"); err != nil || apply.Epoch() != "1.timer" {
		t.Fatalf("found the epoch %s: %v", apply.Epoch(), err)
	}
	refused(local, "apply")
	file := filepath.Join(t.TempDir(), "late")
	if _, err := local.Upload(testContext(t), host.File{Path: file, Mode: 0o600, Content: []byte("x")}); !errors.As(err, new(*host.FencedError)) {
		t.Errorf("a change under the old epoch: %v", err)
	}
}

func TestLocalFilesAndCommands(t *testing.T) {
	h, ctx := Local("cp-1").(*SSH), testContext(t)
	h.sumsDir = t.TempDir()
	f := host.File{Path: filepath.Join(t.TempDir(), "pki", "peer.crt"), Mode: 0o640, Content: []byte("new")}
	if _, err := h.ReadFile(ctx, f.Path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	for _, want := range []bool{true, false} {
		if changed, err := h.Upload(ctx, f); err != nil || changed != want {
			t.Errorf("changed %t, error %v", changed, err)
		}
	}
	seen, entries := must[map[string]host.FileInfo](t)(h.Stat(ctx, f.Path)), must[[]os.DirEntry](t)(os.ReadDir(filepath.Dir(f.Path)))
	if got := must[[]byte](t)(h.ReadFile(ctx, f.Path)); string(got) != "new" || seen[f.Path].Mode != 0o640 || len(entries) != 1 {
		t.Errorf("%q, %+v, beside %v", got, seen, entries)
	}
	_, err := h.Query(ctx, "sh", "-c", `echo "$1" >&2; exit 3`, "sh", "it's $HOME")
	if run, is := errors.AsType[*host.RunError](err); !is || run.Code != 3 || run.Stderr != "it's $HOME\n" {
		t.Errorf("a failed command: %#v", err)
	}
}
