//go:build e2e

package e2e

import (
	"cmp"
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"
)

// causedFault is a fault on real hosts, and the first cause that status must print for it.
type causedFault struct {
	name       string
	kind, host string
	says       string // in the cause's lines
	make       func(*testing.T)
	// undo heals the fault by hand. It runs if the command only shows more, or has failed.
	undo func(*testing.T)
	// manual is set if no command can fix the fault.
	manual bool
	answer string // to the command's question; default: yes
	shows  string // in the output of a command for a host that only shows more
}

// causes makes each fault in turn. The first cause that status prints must be that fault, and its
// command, run as printed, must end in PASS.
func causes(t *testing.T) {
	for _, f := range causedFaults() {
		t.Run(f.name, f.play)
	}
	t.Run("the operator has a ProxyCommand", proxyCommandIsTheCause)
}

func (f causedFault) play(t *testing.T) {
	path := writeInventory(t, nil, nil)
	awaitVerdict(t, path, time.Minute, "PASS before the fault", passes)
	healed := false
	t.Cleanup(func() {
		if !healed {
			f.undo(t)
			awaitVerdict(t, path, 3*time.Minute, "PASS after the fault was undone", passes)
		}
		onEach(t, baseHosts, "rm -rf "+keptDir)
	})
	f.make(t)
	began := time.Now()
	var printed string
	awaitVerdict(t, path, 75*time.Second, "the cause "+f.kind, func(r result) bool {
		printed = firstCause.FindString(r.stdout)
		return r.code != 0 && strings.Contains(printed, f.says) && f.isFirstInJSON(t, path)
	})
	t.Logf("after %s:\n%s", time.Since(began).Round(time.Second), printed)
	m := firstCause.FindStringSubmatch(printed)
	if fixes := m[1] == "run"; fixes == f.manual {
		t.Fatalf("the command is to %s", m[1])
	}
	if f.shows != "" {
		if shown := shell(t, m[2], m[3]); !strings.Contains(shown, f.shows) {
			t.Errorf("the command does not show %q:\n%s", f.shows, shown)
		}
		return
	}
	runAsPrinted(t, m[2], m[3], cmp.Or(f.answer, "yes"))
	if !f.manual && !t.Failed() {
		awaitVerdict(t, path, 2*time.Minute, "PASS after the command", passes)
		healed = true
	}
}

// firstCause matches from "problems:" to the first command: its label, its host and its text.
var firstCause = regexp.MustCompile(`(?s)problems:\n  cause: .*?\n    (run|see)(?: on (\S+), as root)?: ([^\n]*)`)

func passes(r result) bool { return r.code == 0 }

func (f causedFault) isFirstInJSON(t *testing.T, path string) bool {
	var s struct{ Causes []struct{ Kind, Host string } }
	_, r := statusOf(t, path)
	if err := json.Unmarshal([]byte(r.stdout), &s); err != nil {
		t.Fatal(err)
	}
	return len(s.Causes) > 0 && s.Causes[0].Kind == f.kind && s.Causes[0].Host == f.host
}

// awaitVerdict runs status until its result is as wanted.
func awaitVerdict(t *testing.T, path string, limit time.Duration, what string, wanted func(result) bool) {
	t.Helper()
	for began := time.Now(); ; time.Sleep(time.Second) {
		r := ha(t, "status", "--timeout", "15s", path)
		if wanted(r) {
			return
		}
		if time.Since(began) > limit {
			t.Fatalf("no %s within %s\n%s", what, limit, r.tail())
		}
	}
}

// runAsPrinted runs a command as its reader would: on the named host, or else at a terminal.
func runAsPrinted(t *testing.T, host, line, answer string) {
	t.Helper()
	if host != "" {
		shell(t, host, line)
		return
	}
	if strings.HasPrefix(line, "kubectl ") && strings.Contains(line, ">>") { // it keeps a copy, which needs a shell
		shell(t, "cp-1", "mkdir -p "+keptDir+"; cd "+keptDir+"; export KUBECONFIG=/etc/kubernetes/admin.conf; "+line+" && grep -q '^kind:' ./*.yaml")
		return
	}
	for part := range strings.SplitSeq(line, " && ") {
		if words := strings.Fields(part); words[0] == "kubectl" {
			kubectl(t, words[1:]...)
		} else {
			x := atTerminal(t, words[1:]...)
			if words[1] == "apply" { // it may follow a verb that asks for a host's name
				answer = "yes"
			}
			x.types(t, answer+"\n")
			x.end(t, 0)
		}
	}
}
