package sshhost

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

// TestOneShellAnswersQueries compares a pooled shell's results with those of Run.
func TestOneShellAnswersQueries(t *testing.T) {
	all := make([]byte, 256)
	for i := range all {
		all[i] = byte(i)
	}
	for _, user := range []string{"root", "ops"} {
		h, s := dial(t, sshd.Options{}, user)
		before := len(s.Commands())
		queries := [][]string{
			{"true"},
			{"printf", "no newline"},
			{"sh", "-c", `head -c 300000 /dev/zero; printf '\1\0\377'`},
			{"sh", "-c", `cat; echo "$0"`, "it's \"quoted\"\nand has two lines"}, // its input is not the shell's
			{"sh", "-c", "echo out; echo wrong >&2; exit 7"},
			{"sh", "-c", "exit 255"},
			{"sh", "-c", "cd /; PATH=/nowhere; set -e; umask 0; trap 'echo bye' EXIT"},
			{"pwd"}, // the one before had a process of its own
			{"sh", "-c", "no-such-command"},
			{"sh", "-c", `printf %s "$1" | od -An -v -tx1`, "sh", string(all[1:128])},
		}
		for _, argv := range queries {
			out, err := h.Query(testContext(t), argv...)
			if n := len(s.Commands()) - before; n != 0 {
				t.Errorf("%s: %q began %d sessions", user, argv, n)
			}
			wantOut, wantErr := h.Run(testContext(t), host.Command{Argv: argv})
			before = len(s.Commands())
			if !bytes.Equal(out, wantOut) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
				t.Errorf("%s: %.80q: %.80q, %v; by itself %.80q, %v", user, argv, out, err, wantOut, wantErr)
			}
		}
	}
}

func TestConcurrentQueriesDoNotMix(t *testing.T) {
	h, s := dial(t, sshd.Options{}, "ops")
	var g errgroup.Group
	for i := range 100 {
		g.Go(func() error {
			want := strings.Repeat(fmt.Sprint(i, " "), i*10)
			out, err := h.Query(testContext(t), "printf", "%s", want)
			if err == nil && string(out) != want {
				err = fmt.Errorf("%d: %.40q", i, out)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		t.Error(err)
	}
	if n := len(s.Commands()); n > 60 {
		t.Errorf("100 queries began %d sessions", n)
	}
}

// Queries wait for a busy shell rather than log in again, unless that shell is stuck.
func TestQueriesWaitForABusyShell(t *testing.T) {
	h, s := dial(t, sshd.Options{}, "ops")
	sessions := must[*link](t)(h.link(testContext(t))).sessions
	loginTakes := func(d time.Duration) {
		sessions.mu.Lock()
		defer sessions.mu.Unlock()
		sessions.loginTime = d
	}
	before := len(s.Commands())
	loginTakes(time.Minute)
	var g errgroup.Group
	for range 30 {
		g.Go(func() error { _, err := h.Query(testContext(t), "true"); return err })
	}
	if err := g.Wait(); err != nil {
		t.Error(err)
	}
	if n := len(s.Commands()) - before; n != 0 {
		t.Fatalf("30 queries took %d logins", n)
	}
	hangs, stop := context.WithCancel(testContext(t))
	defer stop()
	go func() { _, _ = h.Query(hangs, "sleep", "60") }()
	for idle := 1; idle > 0; time.Sleep(time.Millisecond) {
		sessions.mu.Lock()
		idle = len(sessions.idle)
		sessions.mu.Unlock()
	}
	loginTakes(50 * time.Millisecond)
	must[[]byte](t)(h.Query(testContext(t), "true"))
	if n := len(s.Commands()) - before; n != 1 {
		t.Errorf("a query behind one that hangs took %d logins", n)
	}
	// No query waits for shells that have exited.
	stop()
	loginTakes(time.Minute)
	_, _ = h.Query(testContext(t), "sh", "-c", "kill -9 $PPID")
	must[[]byte](t)(h.Query(testContext(t), "true"))
}

func TestKilledIdleShellIsReplaced(t *testing.T) {
	h, _ := dial(t, sshd.Options{}, "root")
	out := must[[]byte](t)(h.Query(testContext(t), "sh", "-c", "echo $PPID"))
	must[[]byte](t)(h.Run(testContext(t), host.Command{Argv: []string{"kill", "-9", strings.TrimSpace(string(out))}}))
	if out := must[[]byte](t)(h.Query(testContext(t), "echo", "hi")); string(out) != "hi\n" {
		t.Errorf("%q", out)
	}
	// A query that always kills its shell fails instead of looping.
	_, err := h.Query(testContext(t), "sh", "-c", "kill -9 $PPID")
	var run *host.RunError
	if !errors.As(err, &run) {
		t.Errorf("%v", err)
	}
}

func TestLateOutputIsDiscarded(t *testing.T) {
	h, _ := dial(t, sshd.Options{}, "ops")
	late := filepath.Join(t.TempDir(), "late")
	must[[]byte](t)(h.Query(testContext(t), "sh", "-c", `{ sleep 0.3; echo late; echo late >&2; touch "$0"; } & echo first`, late))
	awaitFile(t, late)
	if out := must[[]byte](t)(h.Query(testContext(t), "echo", "second")); string(out) != "second\n" {
		t.Errorf("%q", out)
	}
}

// A ForceCommand may consume all input, or print something and exit.
func TestQueriesWithForceCommand(t *testing.T) {
	t.Parallel() // it waits for the most part
	wrapper := filepath.Join(t.TempDir(), "wrapper")
	write(t, wrapper, "#!/bin/sh\ncat >/dev/null\nexec sh -c \"$SSH_ORIGINAL_COMMAND\"\n")
	if err := os.Chmod(wrapper, 0o755); err != nil {
		t.Fatal(err)
	}
	h := must[*SSH](t)(Dial(testContext(t), openSSH(t, "ForceCommand "+wrapper)))
	defer h.Close()
	for range 3 {
		if out := must[[]byte](t)(h.Query(testContext(t), "echo", "hi")); string(out) != "hi\n" {
			t.Errorf("%q", out)
		}
	}
	_, err := Dial(testContext(t), openSSH(t, "ForceCommand echo Please log in as another user"))
	if err == nil || !strings.Contains(err.Error(), "Please log in as another user") {
		t.Errorf("%v", err)
	}
}

// sshd allows three sessions and two are long-lived, like the lock and SFTP. Shells and
// commands must share the third.
func TestIdleShellsFreeTheirSessions(t *testing.T) {
	h := must[*SSH](t)(Dial(testContext(t), openSSH(t, "MaxSessions 3")))
	defer h.Close()
	h.reads.Store(fewReads) // SFTP reads all others
	name := filepath.Join(t.TempDir(), "file")
	write(t, name, "abc")
	must[[]byte](t)(h.ReadFile(testContext(t), name))
	var g errgroup.Group
	for i := range 60 {
		g.Go(func() error {
			argv := []string{"sh", "-c", "sleep 0.02; echo " + fmt.Sprint(i)}
			out, err := h.Query(testContext(t), argv...)
			if i%2 == 0 {
				out, err = h.Run(testContext(t), host.Command{Argv: argv})
			}
			if err == nil && string(out) != fmt.Sprintln(i) {
				err = fmt.Errorf("%d: %q", i, out)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		t.Error(err)
	}
	l := must[*link](t)(h.link(testContext(t)))
	unkept := l.sessions.keep()
	defer unkept()
	must[[]byte](t)(h.Run(testContext(t), host.Command{Argv: []string{"true"}}))
	must[[]byte](t)(h.Query(testContext(t), "true"))
}
