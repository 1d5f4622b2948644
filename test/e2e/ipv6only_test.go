//go:build e2e

package e2e

import (
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/workflow/drill"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/lab"
)

// ipv6OnlySuite has hosts without an IPv4 address. It keeps one cluster up to its reset.
func ipv6OnlySuite() []part {
	return []part{
		{"install", ipv6OnlyInstall},
		{"upgrade", ipv6OnlyUpgrade},
		{"policies", ipv6OnlyPolicies},
		{"drill", ipv6OnlyDrills},
		{"backup and restore", ipv6OnlyRestore},
		{"replace", ipv6OnlyReplace},
		{"another VIP", ipv6OnlyMovesItsVIP},
		{"reset", ipv6OnlyReset},
		{"adopt", adoptWithOnlyIPv6},
	}
}

// onlyIPv6 edits an inventory of the lab. It spells the addresses as no program prints them.
func onlyIPv6(d document) {
	d.spec()["firewall"] = "manage"
	d.spec()["endpoint"] = map[string]string{"host": strings.ToUpper(lab.IPv6VIP)}
	d.network()["podCIDR"], d.network()["serviceCIDR"] = lab.IPv6Pods, lab.IPv6Services
	for _, entry := range d.spec()["hosts"].([]any) {
		h := entry.(map[string]any)
		address := ipv6Of(h["name"].(string))
		h["address"], h["internalAddress"] = address, netip.MustParseAddr(address).StringExpanded()
	}
}

func dropIPv4(t *testing.T, hosts ...string) {
	t.Helper()
	if err := theLab.OnlyIPv6(t.Context(), hosts...); err != nil {
		t.Fatal(err)
	}
}

// addPrintedRoutes runs what preflight prints for the masters, which would send from their second address.
func addPrintedRoutes(t *testing.T, path string, want int) {
	t.Helper()
	r := ha(t, "preflight", "-o", "json", path)
	fixes := regexp.MustCompile(`ip route replace [^"]* src ([0-9a-f:]+)`).FindAllStringSubmatch(r.stdout, -1)
	if r.code == 0 || len(fixes) != want {
		t.Fatalf("exit %d with %d routes, want %d\n%s", r.code, len(fixes), want, r.tail())
	}
	for _, fix := range fixes {
		shell(t, masters[slices.IndexFunc(masters, func(name string) bool { return ipv6Of(name) == fix[1] })], fix[0])
	}
}

// ipv6OnlyInstall installs the older release behind three kinds of firewall.
func ipv6OnlyInstall(t *testing.T) {
	undisturbed.state = nil
	recreate(t, baseHosts...)
	installOn(t, map[string]string{"cp-1": "firewalld netbase", "cp-2": "ufw", "cp-3": "nftables"})
	dropIPv4(t, baseHosts...)
	path := writeInventoryOf(t, lab.OlderVersion, nil, onlyIPv6)
	t.Run("preflight", func(t *testing.T) {
		breakOn(t, "w-1", "ip -6 route delete default", "ip -6 route add default dev eth0")
		r := ha(t, "preflight", path)
		if wantSaid(t, r, "no route leads to the service network "+lab.IPv6Services); r.code == 0 || strings.Contains(r.stdout, "not reach") || strings.Contains(r.stdout, "not probed") {
			t.Errorf("exit %d\n%s", r.code, r.stdout)
		}
	})
	addPrintedRoutes(t, path, 6)
	// SSH itself needs neighbour discovery.
	const reachable = "\nnft insert rule inet filter input icmpv6 type '{ nd-neighbor-solicit, nd-neighbor-advert }' accept"
	for host, script := range map[string]string{"cp-1": closedByFirewalld, "cp-2": closedByUfw, "cp-3": closedByNft + reachable} {
		shell(t, host, script)
	}
	r := ha(t, "apply", "-o", "json", path)
	r.want(t, 0)
	wantDataPathProven(t, r)
	t.Logf("bare hosts without IPv4 to a verified cluster: %s", r.took.Round(time.Second))
	wantNothingToApply(t, path, "after the install")
	wantNoIPv4(t, baseHosts)
}

func wantNoIPv4(t *testing.T, hosts []string) {
	t.Helper()
	for host, found := range onEach(t, hosts, "ip -4 -oneline address show scope global") {
		if found != "" {
			t.Errorf("%s has %s", host, found)
		}
	}
}

func ipv6OnlyUpgrade(t *testing.T) {
	path := writeInventory(t, nil, onlyIPv6)
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
	ha(t, "upgrade", "--yes", "--backup-directory", t.TempDir(), path).want(t, 0)
	ps.unnoticed(t, "upgrade from "+lab.OlderVersion)
	awaitFaultless(t, path, 2*time.Minute)
}

func ipv6OnlyPolicies(t *testing.T) {
	server := startPolicyPods(t)
	awaitAdmitted(t, server, "near far")
	for _, client := range []string{"near", "far"} {
		admit(t, client)
		awaitAdmitted(t, server, client)
	}
}

func ipv6OnlyDrills(t *testing.T) {
	report := played(t, runDrill(t, writeInventory(t, nil, onlyIPv6)))
	if len(report.Scenarios) != len(drill.Names()) {
		t.Errorf("%d scenarios ran, want all", len(report.Scenarios))
	}
	for _, s := range report.Scenarios {
		t.Logf("%-18s on %s: %s, longest write gap %s, %d writes lost", s.Scenario, s.Host, s.Verdict, s.WriteGap(), s.Lost())
	}
}

// ipv6OnlyRestore also lets the masters' timers reach their etcd.
func ipv6OnlyRestore(t *testing.T) {
	ha(t, "apply", writeInventory(t, nil, func(d document) {
		onlyIPv6(d)
		d.spec()["backup"], d.spec()["certificates"] = map[string]string{"schedule": "1h"}, map[string]bool{"autoRenew": true}
	})).want(t, 0)
	for _, host := range masters { // the hour decides whose turn it is
		shell(t, host, "systemctl start "+templates.BackupService+" "+templates.RenewalService)
	}
	if found := onEach(t, masters, "find "+templates.BackupDir+" -type f 2>/dev/null; exit 0"); found["cp-1"]+found["cp-2"]+found["cp-3"] == "" {
		t.Error("no master has taken a backup")
	}
	path := writeInventory(t, nil, onlyIPv6)
	ha(t, "apply", path).want(t, 0)
	wantRestoreToForget(t, path)
}

func ipv6OnlyReplace(t *testing.T) {
	path := writeInventory(t, nil, onlyIPv6)
	bareAgain(t, "cp-3")
	dropIPv4(t, "cp-3")
	addPrintedRoutes(t, path, 2)
	ha(t, "replace", "--confirm", "cp-3", "--backup-directory", t.TempDir(), path, "cp-3").want(t, 0)
	awaitFaultless(t, path, 2*time.Minute)
}

func atAnotherIPv6VIP(d document) {
	onlyIPv6(d)
	d.spec()["endpoint"] = map[string]string{"host": lab.IPv6VIP + "0"}
}

func ipv6OnlyMovesItsVIP(t *testing.T) {
	path := writeInventory(t, nil, atAnotherIPv6VIP)
	ha(t, "migrate", "endpoint", path).want(t, 0)
	old, err := net.Dial("tcp", net.JoinHostPort(lab.IPv6VIP, "6443"))
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	ha(t, "migrate", "endpoint", "--finish", path).want(t, 3, "connected now: ")
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
	ha(t, "migrate", "endpoint", "--finish", "--ignore-old-clients", path).want(t, 0)
	ps.unnoticed(t, "migrate endpoint --finish")
	wantNothingToApply(t, path, "after --finish")
}

// ipv6OnlyReset leaves bare hosts with IPv4.
func ipv6OnlyReset(t *testing.T) {
	resetWithIPv6(t, writeInventory(t, nil, atAnotherIPv6VIP))
}
