package sshhost

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/test/fake/sshd"
)

// answers asks about each path in all ways.
func answers(ctx context.Context, h host.Reader, paths []string) (all []string) {
	for _, path := range paths {
		seen, err := h.Stat(ctx, path)
		content, unread := h.ReadFile(ctx, path)
		out, failed := h.Query(ctx, "head", "-c", "3", path)
		all = append(all, fmt.Sprintf("%v %v %q %v %t %q %v", seen, err, content, unread, errors.Is(unread, fs.ErrNotExist), out, failed))
		for _, text := range []string{`echo "$0"`, "set -eu; echo \"${left-}$#$1\"; left=over; cd /; exit 0 # )", "cat <<END\n$PWD\nEND", ""} {
			out, failed = h.Query(ctx, "sh", "-c", text, "name", path)
			all = append(all, fmt.Sprintf("%q %v", out, failed))
		}
	}
	return all
}

func TestALookChangesNoAnswer(t *testing.T) {
	t.Parallel()
	h, _ := dial(t, sshd.Options{}, "root")
	dir, random := t.TempDir(), rand.NewChaCha8([32]byte{78})
	var files []string
	for i, name := range []string{"empty", "a b", "it's", "two\nlines", "$(id)*"} {
		content := make([]byte, 700*i)
		_, _ = random.Read(content)
		files = append(files, filepath.Join(dir, name))
		must[bool](t)(true, os.WriteFile(files[i], content, 0o600))
	}
	must[bool](t)(true, os.Symlink("nowhere", dir+"/dangling"))
	paths := append([]string{dir, dir + "/missing", dir + "/dangling"}, files...)
	want, commands := answers(testContext(t), h, paths), 0
	ctx := host.WithTracer(phase.Reusing(phase.WithReadings(testContext(t))), func(host.Trace) { commands++ })
	look.Take(ctx, host.ReadOnly(h), func(q *look.Questions) {
		answers(ctx, q, paths)
		q.Holder, q.Last = true, [][]string{{"echo", "last"}}
	})
	if held, err := h.Holder(ctx); held != nil || err != nil {
		t.Errorf("the lock is held: %v, %v", held, err)
	}
	if out, err := h.Query(ctx, "echo", "last"); string(out) != "last\n" {
		t.Errorf("the last answer is %q, %v", out, err)
	}
	if answers(ctx, h, files); commands != 1 {
		t.Errorf("%d commands, want only the look", commands)
	}
	if got := answers(ctx, h, paths); !slices.Equal(got, want) {
		t.Errorf("after a look:\n%.200q\nwithout:\n%.200q", got, want)
	}
	must[[]byte](t)(h.Run(ctx, host.Command{Argv: []string{"rm", files[1]}}))
	if _, err := h.ReadFile(ctx, files[1]); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the look has outlived a change: %v", err)
	}
}

func TestALookKeepsNoFileThatAWriteHasShifted(t *testing.T) {
	found := map[string]host.FileInfo{}
	for _, name := range []string{"a", "b", "c"} {
		found[name] = host.FileInfo{Size: 1, Sum: fmt.Sprintf("%x", sha256.Sum256([]byte(name)))}
	}
	if got := splitContents([]byte("axxc"), []string{"a", "b", "c"}, found); len(got) != 1 || string(got["a"]) != "a" {
		t.Errorf("kept %q", got)
	}
}
