//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

// tenantWorkers each hold one instance of the database.
var tenantWorkers = []string{"w-1", "w-2"}

// tenants are a replicated PostgreSQL, its operator and its storage, as three addons. They bring
// webhooks that fail closed, claims that a custom resource owns, and a budget that opens only
// after the operator has seen a cordon.
type tenants struct {
	hosts      []string
	registries []map[string]any
	edit       func(document)                      // optional changes to the inventory
	route      func(t *testing.T, hosts ...string) // if set, it puts bare hosts behind the router
}

// prepareTenants starts the second worker, and serves the tenants' images until the test ends.
func prepareTenants(t *testing.T) tenants {
	t.Helper()
	if _, err := os.Stat(tenantFile(lab.TenantDatabase)); err != nil {
		t.Fatalf("%v; `make tenants` builds it", err)
	}
	all := tenants{hosts: append(slices.Clone(baseHosts), "w-2")}
	if err := theLab.Up(t.Context(), os.Stderr, all.hosts...); err != nil {
		t.Fatal(err)
	}
	all.registries = tenantRegistries(t, theLab.Gateway)
	return all
}

// tenantRegistries serves the tenants' images at an address of the lab's bridge.
func tenantRegistries(t *testing.T, address string) (all []map[string]any) {
	t.Helper()
	url, ca := serveImages(t, address, tenantFile("mirror"))
	for _, name := range []string{"ghcr.io", "docker.io"} {
		all = append(all, map[string]any{"name": name, "mirror": url, "caFile": ca})
	}
	return all
}

func tenantFile(name string) string { return filepath.Join(theLab.Cache, lab.TenantsDir, name) }

// inventory writes the lab's inventory with the tenants, except for the named addons.
func (all tenants) inventory(t *testing.T, version string, without ...string) string {
	t.Helper()
	return writeInventoryWith(t, lab.InventoryOptions{Hosts: all.hosts, Version: version, Routed: all.route != nil}, func(d document) {
		d.spec()["registries"] = all.registries
		d.spec()["addons"] = slices.DeleteFunc([]map[string]any{
			{"name": "storage", "manifest": tenantFile(lab.TenantStorage), "namespace": "local-path-storage", "privileged": true},
			{"name": "operator", "manifest": tenantFile(lab.TenantOperator)},
			{"name": "database", "manifest": tenantFile(lab.TenantDatabase), "namespace": ledgerNamespace},
		}, func(addon map[string]any) bool { return slices.Contains(without, addon["name"].(string)) })
		if all.edit != nil {
			all.edit(d)
		}
	})
}

// install gives bare hosts a cluster with the tenants, and starts the database's client.
func (all tenants) install(t *testing.T, version string) *ledger {
	t.Helper()
	recreate(t, all.hosts...)
	if all.route != nil {
		all.route(t, all.hosts...)
	}
	path := all.inventory(t, version)
	r := ha(t, "apply", "-o", "json", path)
	r.want(t, 0)
	t.Logf("bare hosts to a replicated database in %s", r.took.Round(time.Second))
	wantBothInstances(t, "when apply ends")
	return startLedger(t, kubeconfigOf(t, path))
}

func wantBothInstances(t *testing.T, when string) {
	t.Helper()
	ready := kubectlOn(t, "cp-2", "-n", ledgerNamespace, "get", "pods", "-l", ledgerInstances, "-o", `jsonpath={..conditions[?(@.type=="Ready")].status}`)
	if ready != "True True" {
		t.Errorf("%s, the instances' readiness is %q, want both ready", when, ready)
	}
}

// survives runs the program, which must succeed without harming the database.
func (l *ledger) survives(t *testing.T, what string, args ...string) {
	t.Helper()
	r := ha(t, args...)
	r.want(t, 0)
	l.check(t, what+" in "+r.took.Round(time.Second).String())
}

// tenantsAreSafe leaves each addon of the database out of the inventory, and reboots its workers.
func tenantsAreSafe(t *testing.T) {
	all := prepareTenants(t)
	l := all.install(t, lab.DefaultVersion)
	for _, addon := range []string{"database", "operator"} {
		r := ha(t, "apply", "--yes", all.inventory(t, lab.DefaultVersion, addon))
		r.want(t, 3, addon)
		if addon == "database" {
			wantSaid(t, r, "ledger/ledger-1", "ledger/ledger-2")
		}
	}
	l.check(t, "apply without an addon")

	path := all.inventory(t, lab.DefaultVersion)
	primary := kubectl(t, "-n", ledgerNamespace, "get", "pods", "-l", "cnpg.io/instanceRole=primary", "-o", "jsonpath={..spec.nodeName}")
	l.survives(t, "reboot of the primary's worker", "reboot", path, primary)
	wantBothInstances(t, "when reboot ends")
	awaitFaultless(t, path, time.Minute)
}

// tenantsThroughEveryVerb keeps the database's client running under each verb that restarts or
// replaces something.
func tenantsThroughEveryVerb(t *testing.T) {
	all := prepareTenants(t)
	bareSpare(t)
	l := all.install(t, lab.OlderVersion)
	path, store := all.inventory(t, lab.DefaultVersion), t.TempDir()

	l.survives(t, "upgrade from "+lab.OlderVersion, "upgrade", "--yes", "--backup-directory", store, path)
	wantBothInstances(t, "when upgrade ends")
	l.survives(t, "reboot", "reboot", path, "w-1", "w-2", "cp-1")
	wantBothInstances(t, "when reboot ends")
	l.survives(t, "certs renew", "certs", "renew", "--all", path)

	l.survives(t, "certs rotate-ca", "certs", "rotate-ca", path)
	l.use(t, kubeconfigOf(t, path))
	restartTenants(t)
	l.survives(t, "certs rotate-ca --finish", "certs", "rotate-ca", "--finish", path)

	made := backedUp(t, ha(t, "backup", "create", "-o", "json", "--directory", store, path))
	l.survives(t, "restore", "restore", "--confirm", clusterName, "--backup-directory", store, "--from", made.Path, path)
	awaitFaultless(t, path, 2*time.Minute)

	if _, err := inject.PowerOff(t.Context(), "cp-3"); err != nil {
		t.Fatal(err)
	}
	all.hosts = append(all.hosts, newcomer)
	l.survives(t, "replace", "replace", "--confirm", "cp-3", "--with", newcomer, "--backup-directory", store, all.inventory(t, lab.DefaultVersion), "cp-3")
	wantBothInstances(t, "at the end")
	bareAgain(t, "cp-3")
}

// restartTenants replaces the tenants' pods, as their owners must do between the two steps of a
// CA rotation. The database changes its primary in between, so that one instance stays ready.
func restartTenants(t *testing.T) {
	t.Helper()
	for _, d := range [][2]string{{"cnpg-system", "cnpg-controller-manager"}, {"local-path-storage", "local-path-provisioner"}} {
		kubectl(t, "-n", d[0], "rollout", "restart", "deployment", d[1])
		kubectl(t, "-n", d[0], "rollout", "status", "deployment", d[1], "--timeout=55s")
	}
	instances := func() string {
		return kubectl(t, "-n", ledgerNamespace, "get", "pods", "-l", ledgerInstances, "-o", `jsonpath={..metadata.uid} {..conditions[?(@.type=="Ready")].status}`)
	}
	old := strings.Fields(instances())[:2]
	kubectl(t, "-n", ledgerNamespace, "annotate", "clusters.postgresql.cnpg.io/ledger", "kubectl.kubernetes.io/restartedAt="+time.Now().Format(time.RFC3339))
	for deadline := time.Now().Add(4 * time.Minute); ; time.Sleep(time.Second) {
		now := instances()
		if strings.HasSuffix(now, "True True") && !strings.Contains(now, old[0]) && !strings.Contains(now, old[1]) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the instances %s were not replaced: %s", old, now)
		}
	}
}
