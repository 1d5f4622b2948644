//go:build e2e

package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// calmInstall installs on bare hosts with text output, as a new user does.
func calmInstall(t *testing.T) {
	recreate(t, baseHosts...)
	r := ha(t, "apply", writeInventory(t, nil, nil))
	r.want(t, 0)
	wantCalmInstall(t, r.stdout)
}

// wantCalmInstall does not count preflight's findings, which depend on the machine's disk.
func wantCalmInstall(t *testing.T, stdout string) {
	t.Helper()
	_, steps, found := strings.Cut(stdout, "preflight: 6 hosts")
	if n := strings.Count(steps, "\n"); !found || n > 60 {
		t.Errorf("%d lines, want 60 at most:\n%s", n, stdout)
	}
	if alarming := regexp.MustCompile(`refused|forbidden|DEGRADED|slow or down`).FindString(stdout); alarming != "" {
		t.Errorf("a flawless install says %q:\n%s", alarming, stdout)
	}
	for _, want := range []string{"growing: 2 of 3", "production still lacks: a copy outside the cluster"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("the output lacks %q:\n%s", want, stdout)
		}
	}
}

// statusOnOneScreen shows the healthy cluster on a terminal, with the backup that its install has begun.
func statusOnOneScreen(t *testing.T) {
	const backups = "every 24h0m0s"
	path := writeInventory(t, nil, nil)
	awaitFaultless(t, path, time.Minute)
	awaitScheduled(t, masters, 1, time.Minute)
	onTerminal := func(args ...string) string {
		x := atTerminal(t, append([]string{"status", path}, args...)...)
		x.end(t, 0)
		return strings.ReplaceAll(x.shown(), "\r", "")
	}
	text := onTerminal()
	t.Log("\n" + text)
	lines := strings.Split(text, "\n")
	if len(lines) > 24 || slices.ContainsFunc(lines, func(l string) bool { return len(l) > 100 }) || !strings.Contains("\n"+text, "\nPASS  (") {
		t.Errorf("it does not pass on 24 rows of 100 columns:\n%s", text)
	}
	if wide := onTerminal("-o", "wide"); !strings.Contains(wide, "OPERATION") || !strings.Contains(wide, backups) {
		t.Errorf("-o wide:\n%s", wide)
	}
	if r := ha(t, "status", path); !strings.Contains(r.stdout, "OPERATION") || !strings.Contains(r.stdout, backups) {
		t.Errorf("in a pipe:\n%s", r.stdout)
	}
}
