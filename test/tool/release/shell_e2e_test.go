//go:build e2e

package main

import (
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
)

// tag exists only in the tests' clones.
const tag = "v1.999.0-rc.1"

// sh runs a bash script in dir with the arguments $1, $2..., and returns its trimmed output.
func sh(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	c := exec.CommandContext(t.Context(), "bash", append([]string{"-eo", "pipefail", "-c", script, "bash"}, args...)...)
	c.Dir, c.Stderr = dir, os.Stderr
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", script, args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// clone returns a new checkout of the last commit, tagged.
func clone(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	sh(t, "../../..", `git -c advice.detachedHead=false clone -q --no-tags . "$1"; git -C "$1" update-ref "refs/tags/$2" HEAD`, dir, tag)
	return dir
}

func contains(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("want %q in:\n%s", want, text)
		}
	}
}

func checkVersion(t *testing.T, printed string) {
	t.Helper()
	contains(t, printed, "ha-install version "+tag+"\n", "go: "+runtime.Version(), "kubeadm: v1.", "client-go: v0.", "etcd: v3.")
}
