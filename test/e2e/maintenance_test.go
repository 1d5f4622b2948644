//go:build e2e

package e2e

import (
	"cmp"
	"context"
	"errors"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/probe"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/lab"
)

// killedThenRun kills the program at a point, and runs it again to its end. The test's log gets what the second run prints.
func killedThenRun(t *testing.T, at killPoint, args ...string) result {
	t.Helper()
	killed := at.kill(t, append(slices.Clone(args), "-o", "json")...)
	if killed.code != -1 {
		t.Fatalf("%s was not killed at %s; exit %d\n%s", args[0], at, killed.code, killed.tail())
	}
	r := shown(t, 0, args...)
	r.took += killed.took
	return r
}

func shown(t *testing.T, code int, args ...string) result {
	t.Helper()
	r := ha(t, args...)
	t.Logf("$ ha-install %s\n%s%s", strings.Join(args, " "), r.stdout, r.stderr)
	r.want(t, code)
	return r
}

func powerCycle(t *testing.T, hosts ...string) {
	t.Helper()
	together(t, hosts, theLab.PowerOff)
	together(t, hosts, theLab.PowerOn)
}

// workOnMachines does all that under the write and database clients.
func workOnMachines(t *testing.T) {
	all := prepareTenants(t)
	l := all.install(t, lab.DefaultVersion)
	path := all.inventory(t, lab.DefaultVersion)
	for _, p := range []part{
		{"shutdown", func(t *testing.T) { shutDownAndStarted(t, all, l) }},
		{"a master gets Debian 13", func(t *testing.T) { nextDebian(t, path, l, "cp-3") }},
		{"a worker gets Debian 13", func(t *testing.T) { nextDebian(t, path, l, "w-1") }},
		{"a script", func(t *testing.T) { rebootWithScript(t, path) }},
		{"other machines", func(t *testing.T) { mastersMove(t, all, l) }},
	} {
		t.Run(p.name, p.run)
	}
}

func shutDownAndStarted(t *testing.T, all tenants, l *ledger) {
	path := all.inventory(t, lab.DefaultVersion)
	ps := startProbes(t, kubeconfigOf(t, path), fewWrites)
	wantSaid(t, shown(t, 2, "shutdown", "--plan", path), "stay off until", "ledger/ledger-1, ledger/ledger-2")
	killedThenRun(t, killPoint{phase: "cordon"}, "shutdown", "--confirm", clusterName, "--backup-directory", t.TempDir(), path)
	together(t, all.hosts, func(ctx context.Context, host string) error {
		return lab.Await(ctx, host+" to power off", 3*time.Minute, func(ctx context.Context) error {
			if state, err := theLab.State(ctx, host); state != lab.StateStopped {
				return cmp.Or(err, errors.New(string(state)))
			}
			return nil
		})
	})
	together(t, baseHosts, theLab.PowerOn)
	ps.await(t, 10, 4*time.Minute) // power alone brings the control plane back
	awaitAdvice(t, path, "ha-install start")
	late := time.AfterFunc(20*time.Second, func() { _ = theLab.PowerOn(t.Context(), "w-2") }) // start fails without it
	defer late.Stop()
	killedThenRun(t, killPoint{phase: "prove", host: "w-1"}, "start", "--timeout", "3m", path)
	wantBothInstances(t, "when start ends")
	l.checkAfterOutage(t, "shutdown and start")
	ps.readBack(t, "shutdown and start")
	for _, pod := range []string{"ledger-1", "ledger-2"} {
		log := kubectl(t, "-n", ledgerNamespace, "logs", pod, "-c", "postgres")
		if !strings.Contains(log, "database system was shut down") || strings.Contains(log, "database system was interrupted") {
			t.Errorf("%s was not shut down cleanly:\n%s", pod, log)
		}
	}
	awaitVerdict(t, path, time.Minute, "PASS", passes)
}

// fewWrites suits an outage, during which most requests only wait for their time limit.
func fewWrites(c *probe.Config) { c.Rate = 5 }

// serveDebian passes this machine's Debian mirror on to the hosts. It returns a line for sources.list.
func serveDebian(t *testing.T, release string) string {
	t.Helper()
	sources, err := lab.AptSources(t.Context(), release)
	if err != nil {
		t.Fatal(err)
	}
	for _, source := range sources {
		f := strings.Fields(source)
		if mirror, err := url.Parse(f[len(f)-3]); err == nil && f[len(f)-2] == release {
			proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(mirror) }}
			return "deb " + serveToHosts(t, proxy) + " " + release + " main"
		}
	}
	t.Fatalf("no source of %s among %q", release, sources)
	return ""
}

// releaseUpgrade runs at idle priority, and without fsync: the other hosts share this one's cores and disk.
const releaseUpgrade = `set -e
echo "$0" >/etc/apt/sources.list
export DEBIAN_FRONTEND=noninteractive
chrt --idle 0 apt-get update -qq
chrt --idle 0 apt-get full-upgrade -qqy --no-install-recommends -o Dpkg::Options::=--force-confold -o Dpkg::Options::=--force-unsafe-io
rm /etc/apt/sources.list "$1"`

func nextDebian(t *testing.T, path string, l *ledger, host string) {
	if theLab.Distribution != "bookworm" {
		t.Fatal("the hosts must run Debian 12: set HA_INSTALL_LAB_DISTRIBUTION=bookworm")
	}
	source := serveDebian(t, "trixie")
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
	killedThenRun(t, killPoint{phase: "drain", host: host}, "maintenance", "begin", "--reason", "Debian-13", path, host)
	if _, err := theLab.Exec(t.Context(), host, "sh", "-c", releaseUpgrade, source, templates.SysctlPath); err != nil {
		t.Fatal(err)
	}
	powerCycle(t, host)
	wantSaid(t, shown(t, 10, "status", "--timeout", "15s", path), host+" was taken out of service", "Debian-13")
	if slices.Contains(masters, host) {
		ha(t, "reboot", path, "cp-1").want(t, 3, "maintenance end")
	}
	ha(t, "apply", path).want(t, 0)
	if got := shell(t, host, `. /etc/os-release; echo "$VERSION_ID" "$(systemctl is-active kubelet)"`); got != "13 inactive" {
		t.Errorf("after its boot, the release and the kubelet of %s are %q", host, got)
	}
	wantSaid(t, shown(t, 2, "maintenance", "end", "--plan", path, host), templates.SysctlPath)
	killedThenRun(t, killPoint{phase: "start-kubelet", host: host}, "maintenance", "end", path, host)
	wantBothInstances(t, "when maintenance ends")
	ps.unnoticed(t, "Debian 13 on "+host)
	l.check(t, "Debian 13 on "+host)
	wantNothingToApply(t, path, "after maintenance")
}

// rebootWithScript saves its script as a Windows editor does.
func rebootWithScript(t *testing.T, path string) {
	script := filepath.Join(t.TempDir(), "firmware.sh")
	if err := os.WriteFile(script, []byte("\ufeff#!/bin/sh\r\necho $HA_INSTALL_HOST $(systemctl is-active keepalived) >>/root/ran\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	killedThenRun(t, killPoint{phase: "script", host: "lb-2"}, "reboot", "--script", script, path, "lb-2")
	if got := shell(t, "lb-2", "cat /root/ran"); got != "lb-2 inactive" {
		t.Errorf("the script wrote %q", got)
	}
}

// mastersMove leaves the cluster on the spare masters, and removes those at the end.
func mastersMove(t *testing.T, all tenants, l *ledger) {
	successors := []string{"cp-4", "cp-5", "cp-6"}
	spares := append([]string{"w-3"}, successors...)
	if err := theLab.Up(t.Context(), os.Stderr, spares...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := theLab.Remove(context.Background(), spares...); err != nil {
			t.Error(err)
		}
	})
	recreate(t, spares...)
	with := func(more ...string) string {
		grown := all
		grown.hosts = slices.Concat(all.hosts, more)
		return grown.inventory(t, lab.DefaultVersion)
	}
	if r := ha(t, "replace", "--confirm", "w-1", "--with", "w-3", with("w-3"), "w-1"); r.code == 0 || !strings.Contains(r.stderr, "no other node can mount its claim") {
		t.Errorf("a local volume has not stopped the run:\n%s", r.tail())
	}
	ps := startProbes(t, kubeconfigOf(t, with()), asTheyAre)
	for i, at := range []killPoint{{phase: "join", host: "cp-4"}, {phase: "remove-member", host: "cp-2"}, {phase: "drain", host: "cp-3"}} {
		old, next := masters[i], successors[i]
		shown(t, 2, "replace", "--plan", "--with", next, with(next), old)
		args := []string{"replace", "-o", "json", "--confirm", old, "--backup-directory", t.TempDir(), "--with", next, with(next), old}
		killed, r := at.kill(t, args...), ha(t, args...)
		killed.want(t, -1)
		r.want(t, 0)
		wantMargin(t, killed.stdout+r.stdout)
		t.Logf("%s for %s in %s", next, old, (killed.took + r.took).Round(time.Second))
		all.hosts = append(slices.DeleteFunc(slices.Clone(all.hosts), func(name string) bool { return name == old }), next)
	}
	ps.unnoticed(t, "three masters move")
	l.check(t, "three masters move")
	memberIDs(t, successors)
	awaitVerdict(t, with(), time.Minute, "PASS", passes)
}

// wantMargin demands that every proof of quorum among the events could lose a member.
func wantMargin(t *testing.T, events string) {
	t.Helper()
	margins := regexp.MustCompile(`"canLose":(-?\d+)`).FindAllStringSubmatch(events, -1)
	if len(margins) == 0 || slices.ContainsFunc(margins, func(m []string) bool { return m[1] != "1" }) {
		t.Errorf("the proofs of quorum say %q, want that one member may fail throughout", margins)
	}
}
