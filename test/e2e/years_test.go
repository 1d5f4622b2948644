//go:build e2e

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/casets"
	"github.com/ha-install/ha-install/test/lab"
)

// tenantsOverTheYears does to a cluster with a database what its later years bring.
func tenantsOverTheYears(t *testing.T) {
	all, oldest := prepareTenants(t), inventory.TestedVersions[len(inventory.TestedVersions)-3]
	l := all.install(t, oldest)
	t.Run("two minors in one command", func(t *testing.T) { l.survivesTwoMinors(t, all, oldest) })
	t.Run("a group's kubelets", func(t *testing.T) { l.survivesAGroup(t, &all) })
	t.Run("new keys", func(t *testing.T) { l.survivesNewKeys(t, all.inventory(t, lab.DefaultVersion)) })
	t.Run("a company's CA", func(t *testing.T) { l.survivesAnIntermediate(t, all.inventory(t, lab.DefaultVersion)) })
	t.Run("certificates renew themselves", func(t *testing.T) { l.survivesTheTimers(t, all) })
}

// survivesTwoMinors kills the upgrade in its first step, and runs the same command again.
func (l *ledger) survivesTwoMinors(t *testing.T, all tenants, oldest string) {
	before, after := all.inventory(t, oldest), all.inventory(t, lab.DefaultVersion)
	to := []string{"--to", lab.DefaultVersion[1:strings.LastIndex(lab.DefaultVersion, ".")], before}
	plan := ha(t, append([]string{"upgrade", "--plan"}, to...)...)
	plan.want(t, 2)
	wantSaid(t, plan, oldest+" -> "+lab.OlderVersion, "upgrade-to-"+lab.DefaultVersion+"  w-2", "kubelet  "+oldest+" -> "+lab.DefaultVersion)
	t.Log(plan.stdout)

	const what = "upgrade by two minors"
	ps := startProbes(t, kubeconfigOf(t, before), asTheyAre)
	upgrade := append([]string{"upgrade", "--yes", "-o", "json", "--backup-directory", t.TempDir()}, to...)
	killedInAMastersTurn(t, upgrade...)
	r := ha(t, upgrade...)
	ps.unnoticed(t, what)
	r.want(t, 0)
	l.check(t, what+" in "+r.took.Round(time.Second).String())
	turns := 0
	for _, span := range spansOf(t, r) {
		if span.host == "w-1" && span.phase == "upgrade" {
			turns++
		}
		if strings.HasPrefix(span.phase, "etcd-step") {
			t.Errorf("%s was restarted for etcd's patch alone", span.host)
		}
	}
	if turns != 1 {
		t.Errorf("w-1 had %d turns, want 1", turns)
	}
	wantBothInstances(t, "when upgrade ends")
	wantRelease(t, lab.DefaultVersion, masters, tenantWorkers...)
	ha(t, append([]string{"upgrade", "--plan"}, to...)...).want(t, 0)
	awaitFaultless(t, after, time.Minute)
}

// survivesAGroup gives the database's workers a CPU policy, which drains them. It stays in the inventory.
func (l *ledger) survivesAGroup(t *testing.T, all *tenants) {
	all.edit = func(d document) {
		d.spec()["groups"] = []map[string]any{{"name": "db", "kubeletConfiguration": map[string]any{
			"maxPods": 60, "cpuManagerPolicy": "static", "kubeReserved": map[string]any{"cpu": "200m"},
		}}}
		for _, h := range d.spec()["hosts"].([]any) {
			if h := h.(map[string]any); h["role"] == string(inventory.RoleWorker) {
				h["group"] = "db"
			}
		}
	}
	l.survives(t, "upgrade --group", "upgrade", "--yes", "--group", "db", "--backup-directory", t.TempDir(), all.inventory(t, lab.DefaultVersion))
	wantKubeletSettings(t, map[string]string{"cp-1": "110 none 50", "w-1": "60 static 50", "w-2": "60 static 50"})
	wantBothInstances(t, "when upgrade ends")
}

// survivesAnIntermediate rotates the cluster's CA to an intermediate.
func (l *ledger) survivesAnIntermediate(t *testing.T, path string) {
	root := casets.Root(t)
	ours := root.CA(t, "Cluster CA")
	l.survives(t, "certs rotate-ca to an intermediate", "certs", "rotate-ca", "--from", casets.Directory(t, ours), path)
	l.use(t, kubeconfigOf(t, path))
	restartTenants(t)
	l.survives(t, "certs rotate-ca --finish", "certs", "rotate-ca", "--finish", path)
	wantLogins(t, "6443/api/v1/nodes", ours, root, root.CA(t, "Mail CA"))
	wantBothInstances(t, "with the new CA")
}

// survivesTheTimers makes every master's certificates due, and waits for the timers.
func (l *ledger) survivesTheTimers(t *testing.T, all tenants) {
	plain, edit := all.inventory(t, lab.DefaultVersion), all.edit
	renewing := func(lifetime string) string {
		all.edit = func(d document) {
			edit(d)
			d.spec()["certificates"] = map[string]any{"autoRenew": true}
			if lifetime != "" {
				section(section(d.spec(), "kubeadm"), "clusterConfiguration")["certificateValidityPeriod"] = lifetime
			}
		}
		return all.inventory(t, lab.DefaultVersion)
	}
	l.survives(t, "apply with autoRenew", "apply", "--yes", renewing(shortLifetime.String()))
	awaitRenewals(t, masters, time.Now(), 1, shortLifetime)
	l.check(t, "a renewal of three masters by their timers")
	wantBothInstances(t, "after the renewal")
	endShortCertificates(t, renewing(""), plain)
}
