//go:build e2e

package e2e

import (
	"context"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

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
		{"certificates expire while it is off", func(t *testing.T) { startedTooLate(t, all, l) }},
		{"a master gets Debian 13", func(t *testing.T) { nextDebian(t, path, l, "cp-3") }},
		{"a worker gets Debian 13", func(t *testing.T) { nextDebian(t, path, l, "w-1") }},
		{"a script", func(t *testing.T) { rebootWithScript(t, path) }},
		{"a balancer", func(t *testing.T) { balancerOutOfService(t, path, l) }},
		{"another worker", func(t *testing.T) { workerMoves(t, all, l) }},
		{"other machines", func(t *testing.T) { mastersMove(t, all, l) }},
	} {
		t.Run(p.name, p.run)
	}
}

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

// balancerOutOfService takes out the balancer without the VIP. Taking the holder out would cut its connections.
func balancerOutOfService(t *testing.T, path string, l *ledger) {
	standby, holder := "lb-2", "lb-1"
	if strings.Contains(shell(t, standby, "ip -o address"), theLab.VIP+"/") {
		standby, holder = holder, standby
	}
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
	shown(t, 0, "maintenance", "begin", path, standby)
	powerCycle(t, standby)
	wantText(t, "its keepalived after a boot", shell(t, standby, "systemctl is-active keepalived || true"), "inactive")
	ha(t, "maintenance", "begin", path, holder).want(t, 3)
	shown(t, 0, "maintenance", "end", path, standby)
	ps.unnoticed(t, "maintenance of a balancer")
	l.check(t, "maintenance of a balancer")
	wantNothingToApply(t, path, "after maintenance")
}

// borrowSpares has bare spare hosts until the test ends.
func borrowSpares(t *testing.T, spares ...string) {
	t.Helper()
	if err := theLab.Up(t.Context(), os.Stderr, spares...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := theLab.Remove(context.Background(), spares...); err != nil {
			t.Error(err)
		}
	})
	recreate(t, spares...)
}

// with writes the inventory with more hosts.
func (all tenants) with(t *testing.T, more ...string) string {
	t.Helper()
	all.hosts = slices.Concat(all.hosts, more)
	return all.inventory(t, lab.DefaultVersion)
}

// workerMoves replaces a worker whose pods fit only on its successor. The lab's spare masters play both.
func workerMoves(t *testing.T, all tenants, l *ledger) {
	borrowSpares(t, "cp-4", "cp-5")
	all.edit = func(d document) {
		for _, item := range d.spec()["hosts"].([]any) {
			if h := item.(map[string]any); h["name"] == "cp-4" || h["name"] == "cp-5" {
				h["role"], h["labels"] = "worker", map[string]string{"example.com/pool": "web"}
			}
		}
	}
	if r := ha(t, "replace", "--confirm", "w-1", "--with", "cp-5", all.with(t, "cp-5"), "w-1"); r.code == 0 || !strings.Contains(r.stderr, "no other node can mount its claim") {
		t.Errorf("a local volume has not stopped the run:\n%s", r.tail())
	}
	ha(t, "apply", all.with(t, "cp-4")).want(t, 0)
	web, ps := webApp(t, "pooled", "nodeSelector: {example.com/pool: web}, "), startProbes(t, kubeconfigOf(t, all.with(t)), asTheyAre)
	killedThenRun(t, killPoint{phase: "join", host: "cp-5"}, "replace", "--confirm", "cp-4", "--with", "cp-5", all.with(t, "cp-4", "cp-5"), "cp-4")
	wantText(t, "the pods' nodes", web(), "cp-5 cp-5 cp-5")
	ps.unnoticed(t, "a worker moves")
	l.check(t, "a worker moves")
	wantNothingToApply(t, all.with(t, "cp-5"), "after the move")
	kubectl(t, "-n", "pooled", "delete", "deployment/web", "poddisruptionbudget/web", "--cascade=foreground")
	ha(t, "remove", "--confirm", "cp-5", all.with(t, "cp-5"), "cp-5").want(t, 0)
}

// mastersMove leaves the cluster on the spare masters, and removes those at the end.
func mastersMove(t *testing.T, all tenants, l *ledger) {
	successors := []string{"cp-4", "cp-5", "cp-6"}
	borrowSpares(t, successors...)
	with := func(more ...string) string { return all.with(t, more...) }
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
