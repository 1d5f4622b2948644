//go:build e2e

package e2e

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

// routedTenants are the tenants on nodes in three subnets, each with its own balancer.
func routedTenants(t *testing.T, ipv6 bool) tenants {
	t.Helper()
	undisturbed.state = nil
	all := prepareTenants(t)
	recreate(t, "lb-1", "lb-2")
	all.hosts, all.route = append(slices.Clone(baseNodes), "w-2"), route
	if err := theLab.StartRouter(t.Context()); err != nil {
		t.Fatal(err)
	}
	if !ipv6 {
		return all
	}
	all.route = func(t *testing.T, hosts ...string) {
		route(t, hosts...)
		routeIPv6(t, hosts...)
	}
	all.edit = func(d document) {
		d.network()["ipv6"] = map[string]string{"podCIDR": lab.IPv6Pods, "serviceCIDR": lab.IPv6Services}
		for _, entry := range d.spec()["hosts"].([]any) {
			listed := entry.(map[string]any)
			h, _ := theLab.Host(listed["name"].(string))
			listed["ipv6Address"] = h.RoutedIPv6Address()
		}
	}
	return all
}

// tenantsBehindTheRouter keeps the write, lookup and database clients running under an upgrade,
// every drill, a recovery and the replacement of a master. The cluster has both families, with IPv4 first.
func tenantsBehindTheRouter(t *testing.T) {
	all := routedTenants(t, true)
	bareSpare(t)
	t.Cleanup(func() {
		if err := theLab.Recreate(context.Background(), newcomer, "w-2"); err != nil {
			t.Error(err)
		}
	})
	db := all.install(t, lab.OlderVersion)
	path, store, dns := all.inventory(t, lab.DefaultVersion), t.TempDir(), startLookups(t)

	judge, ps := dns.watch(t, "upgrade"), probesOnTheWorker(t, all.inventory(t, lab.OlderVersion), asTheyAre)
	db.survives(t, "upgrade from "+lab.OlderVersion, "upgrade", "--yes", "--backup-directory", store, path)
	ps.unnoticed(t, "upgrade")
	judge()
	wantBothInstances(t, "when upgrade ends")
	awaitFaultless(t, path, 2*time.Minute)

	dns.stop(t)
	drillsUnder(t, db, path)
	dns = startLookups(t)

	judge = dns.watch(t, "recover", "cp-2", "cp-3")
	turnOff(t, "cp-3")
	turnOff(t, "cp-2")
	command := []string{"recover", "--confirm", clusterName, "--backup-directory", store, path}
	ha(t, append(command, "--lost", "cp-2,cp-3")...).want(t, 0)
	wantLocalLists(t, []string{"cp-1", "w-1", "w-2"}, "cp-1")
	ps = probesOnTheWorker(t, path, asTheyAre)
	turnOn(t, "cp-2", "cp-3")
	db.survives(t, "the old masters return and join", command...)
	ps.unnoticed(t, "the old masters return and join")
	judge()
	awaitFaultless(t, path, 2*time.Minute)
	wantLocalLists(t, all.hosts, masters...)

	all.route(t, newcomer)
	all.hosts = append(all.hosts, newcomer)
	judge, ps = dns.watch(t, "replace", "cp-3"), probesOnTheWorker(t, path, asTheyAre)
	turnOff(t, "cp-3")
	db.survives(t, "replace", "replace", "--confirm", "cp-3", "--with", newcomer, "--backup-directory", store, all.inventory(t, lab.DefaultVersion), "cp-3")
	ps.stop(t, "replace of cp-3, dead, by "+newcomer)
	judge()
	wantBothInstances(t, "at the end")
	wantLocalLists(t, []string{"cp-1", "cp-2", newcomer, "w-1", "w-2"}, "cp-1", "cp-2", newcomer)
}

// ipv6OnlyBehindTheRouter installs the tenants on nodes without IPv4, and runs every drill under
// the write, lookup and database clients.
func ipv6OnlyBehindTheRouter(t *testing.T) {
	all := routedTenants(t, false)
	t.Cleanup(func() { recreate(t, "w-2") })
	dropIPv4(t)
	all.registries = tenantRegistries(t, lab.IPv6Gateway)
	all.route = func(t *testing.T, hosts ...string) {
		dropIPv4(t, hosts...)
		routeIPv6(t, hosts...)
	}
	all.edit = func(d document) {
		d.network()["podCIDR"], d.network()["serviceCIDR"] = lab.IPv6Pods, lab.IPv6Services
		for _, entry := range d.spec()["hosts"].([]any) {
			listed := entry.(map[string]any)
			h, _ := theLab.Host(listed["name"].(string))
			listed["address"], listed["internalAddress"] = h.IPv6Address(), h.RoutedIPv6Address()
		}
	}
	db, path := all.install(t, lab.DefaultVersion), all.inventory(t, lab.DefaultVersion)
	wantNoIPv4(t, all.hosts)
	wantNothingToApply(t, path, "after the install")

	drillsUnder(t, db, path)
	for _, name := range masters[1:] {
		other, _ := theLab.Host(name)
		if way := shell(t, "cp-1", "ip route get "+other.RoutedIPv6Address()); !strings.Contains(way, "::1 dev ") {
			t.Errorf("cp-1 reaches %s without the router: %s", name, way)
		}
	}
}

// drillsUnder runs every drill beside the database. With the write and lookup clients at their full
// rates, two slow processors have no time left to start an API server.
func drillsUnder(t *testing.T, db *ledger, path string) {
	t.Helper()
	dns := startLookupsAt(t, max(*lookupRate/10, 1))
	judge := dns.watch(t, "every drill", masters...)
	const rate = crowdedRate
	for _, s := range allDrillsButTheBalancer(t, "--rate", strconv.Itoa(rate), path).Scenarios {
		for _, c := range s.Clients {
			span := (c.Timeline[len(c.Timeline)-1].At - c.Timeline[0].At).Duration()
			if float64(c.Writes) > rate*(span.Seconds()+1) {
				t.Errorf("%s: %d writes in %s, with --rate %d", s.Scenario, c.Writes, span, rate)
			}
		}
	}
	judge()
	db.check(t, "every drill")
	awaitFaultless(t, path, 2*time.Minute)
	dns.stop(t)
}

func routeIPv6(t *testing.T, hosts ...string) {
	t.Helper()
	if err := theLab.RouteIPv6(t.Context(), hosts...); err != nil {
		t.Fatal(err)
	}
}
