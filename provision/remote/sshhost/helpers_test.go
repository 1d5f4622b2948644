package sshhost

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

func testContext(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// configFor reaches a server as the user, with root or through the sudo shim.
func configFor(t testing.TB, s *sshd.Server, user string) sshconn.Config {
	t.Helper()
	return sshconn.Config{
		Name: "cp-1", Address: s.Host(), Port: s.Port(), User: user,
		IdentityFiles: []sshconn.Identity{{Path: s.KeyFile, Required: true}},
		KnownHosts:    []string{s.KnownHosts(t)},
		KeepAlive:     time.Second, ConnectTimeout: 5 * time.Second,
	}
}

// dial connects to a new server; its steps stay in a temporary directory.
func dial(t testing.TB, opts sshd.Options, user string) (*SSH, *sshd.Server) {
	t.Helper()
	if opts.Shims == "" {
		opts.Shims = sshd.Shims(t)
	}
	s := sshd.New(t, opts)
	h, err := Dial(testContext(t), configFor(t, s, user))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { h.Close() })
	inTemporary(t, h)
	return h, s
}

// inTemporary moves the host's state directories to a temporary one.
func inTemporary(t testing.TB, h *SSH) {
	t.Helper()
	dir := t.TempDir()
	h.stepsDir, h.lockDir, h.journalDir = filepath.Join(dir, "steps"), filepath.Join(dir, "lock"), filepath.Join(dir, "journal")
	h.sumsDir = filepath.Join(dir, "sums")
}

func must[T any](t testing.TB) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
}
