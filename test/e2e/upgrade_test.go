//go:build e2e

package e2e

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

// older installs the older release from a bundle. It returns
// inventories for the older and the default release.
func older(t *testing.T) (before, after string) {
	t.Helper()
	before, after = writeInventoryOf(t, lab.OlderVersion, nil, fromBundle(theLab.Bundle(lab.OlderVersion))), writeInventory(t, nil, nil)
	recreate(t, baseHosts...)
	r := ha(t, "apply", "-o", "json", before)
	r.want(t, 0)
	t.Logf("bare hosts to a verified cluster of %s: %s", lab.OlderVersion, r.took.Round(100*time.Millisecond))
	awaitFaultless(t, before, time.Minute)
	return before, after
}

// upgradeUnnoticed upgrades by one minor version, and kills and reruns the installer midway.
// Writing clients and a workload with a disruption budget must not notice. It then verifies
// the result directly on the hosts.
func upgradeUnnoticed(t *testing.T) {
	needUndisturbed(t)
	before, after := older(t)
	t.Run("apply says that upgrade is meant", func(t *testing.T) { onlyUpgradeIsMeant(t, after) })
	t.Run("plan", func(t *testing.T) { planOfUpgrade(t, after) })
	ids, certificates := memberIDs(t, masters), leavesOf(t, masters)
	kubeconfig := kubeconfigOf(t, before)
	what := "upgrade from " + lab.OlderVersion + " to " + lab.DefaultVersion
	names := startLookups(t)
	judgeLookups := names.watch(t, what)
	crew := startCrew(t, kubeconfig)
	ps := startProbes(t, kubeconfig, asTheyAre)
	upgrade := []string{"upgrade", "--yes", "-o", "json", after}
	killedInAMastersTurn(t, upgrade...)
	r := ha(t, upgrade...)
	judgeLookups()
	names.stop(t)
	ps.unnoticed(t, what)
	crew.end(t, what)
	r.want(t, 0)
	t.Logf("%s: the run after the killed one took %s", what, r.took.Round(100*time.Millisecond))
	for _, span := range spansOf(t, r) {
		if span.took() > time.Second {
			t.Logf("%-24s %-6s %s", span.phase, span.host, span.took().Round(100*time.Millisecond))
		}
	}
	awaitFaultless(t, after, time.Minute)

	t.Run("all of the new release", func(t *testing.T) { wantRelease(t, lab.DefaultVersion, masters, "w-1") })
	t.Run("votes", func(t *testing.T) {
		wantMembers(t, masters)
		if now := memberIDs(t, masters); now != ids {
			t.Errorf("members before:\n%s\nafter:\n%s", ids, now)
		}
	})
	t.Run("no etcd starts on an empty directory", func(t *testing.T) { wantExisting(t, masters) })
	t.Run("certificates", func(t *testing.T) { wantRenewed(t, certificates) })
	t.Run("backends", func(t *testing.T) { wantBackends(t, masters) })
	t.Run("as a cluster that was made with the new release", func(t *testing.T) { wantAsNew(t) })
	t.Run("nothing is left to do", func(t *testing.T) { nothingLeft(t, after) })
}

// wantAsNew compares the hosts with a fresh install of the new release. It ignores the
// pre-upgrade copies, and etcd's manifest, whose initial member list kubeadm rewrites.
// The store of the backups before a change stays, and must be empty.
func wantAsNew(t *testing.T) {
	t.Helper()
	const kept, etcds = "var/lib/ha-install/before d 700 root", "  etc/kubernetes/manifests/etcd.yaml"
	const store = "var/lib/ha-install/before-change d 700 root"
	wantNoBackupLeft(t)
	made, is := maps.Clone(undisturbed.state), lasting(t)
	for _, host := range masters {
		for _, state := range []map[string]string{made, is} {
			lines := slices.DeleteFunc(strings.Split(state[host], "\n"), func(line string) bool {
				return slices.Contains([]string{kept, store}, strings.TrimSpace(line)) || strings.HasSuffix(line, etcds)
			})
			state[host] = strings.Join(lines, "\n")
		}
	}
	wantSame(t, "compared with an installation of "+lab.DefaultVersion, made, is)
}

// onlyUpgradeIsMeant checks that apply refuses a newer release and points to upgrade.
func onlyUpgradeIsMeant(t *testing.T, after string) {
	unchanged(t, "a refused apply", func() {
		ha(t, "apply", "--yes", after).want(t, 3, lab.OlderVersion, lab.DefaultVersion, "ha-install upgrade")
	})
}

// planOfUpgrade checks that the plan shows the order and changes nothing.
func planOfUpgrade(t *testing.T, after string) {
	s, _ := statusOf(t, after)
	var r result
	unchanged(t, "a plan", func() { r = ha(t, "upgrade", "--plan", after) })
	if r.code != 2 {
		t.Errorf("exit %d\n%s", r.code, r.tail())
	}
	for _, text := range append(slices.Clone(baseHosts[2:]), lab.OlderVersion, lab.DefaultVersion, "can lose  1 -> 0") {
		if !strings.Contains(r.stdout, text) {
			t.Errorf("the plan does not say %q\n%s", text, r.stdout)
		}
	}
	first := "\nupgrade  "
	if step := "\netcd-step  "; strings.Contains(r.stdout, step) { // it ends with another leader
		first = step
	}
	for _, master := range masters {
		if at := strings.Index(r.stdout, first+master); at < 0 || at > strings.Index(r.stdout, first+s.Quorum.Leader) {
			t.Errorf("%s is planned after %s, which leads etcd and comes last\n%s", master, s.Quorum.Leader, r.stdout)
		}
	}
}

// nothingLeft checks that another upgrade and an apply change nothing.
func nothingLeft(t *testing.T, after string) {
	unchanged(t, "a second upgrade", func() {
		r := ha(t, "upgrade", "--yes", after)
		r.want(t, 0)
		if !strings.Contains(r.stdout+r.stderr, "nothing to upgrade") {
			t.Errorf("a second upgrade does not say that there is nothing to upgrade\n%s", r.tail())
		}
	})
	unchanged(t, "an apply after it", func() {
		if n := ha(t, "apply", "-o", "json", after).changed(t); n != 0 {
			t.Errorf("an apply after the upgrade changed %d steps", n)
		}
	})
	awaitFaultless(t, after, time.Minute)
}

// onlyMarksLeft is nothingLeft after an upgrade that went back. That run has marked its backup for a rerun,
// and an upgrade with the former inventory must remove those marks, and change nothing else.
func onlyMarksLeft(t *testing.T, former string) {
	t.Helper()
	others := "(" + clusterFootprint + ") | grep -v -e '^" + beforeChange + " ' -e '^" + beforeChange + "/[^/]*\\.run '"
	awaitProbePodsGone(t)
	before := onEach(t, baseHosts, others)
	wantPrinted(t, ha(t, "upgrade", "--yes", former), 0, "nothing to upgrade")
	wantSame(t, "an upgrade with the former inventory", before, onEach(t, baseHosts, others))
	wantNoBackupLeft(t)
	nothingLeft(t, former)
}

// beforeChange is where masters keep the backup before a change, until the run has fetched it.
const beforeChange = "/var/lib/ha-install/before-change/" + clusterName

// wantNoBackupLeft checks that no master keeps such a backup, a part of one, or a run's mark.
func wantNoBackupLeft(t *testing.T) {
	t.Helper()
	for host, left := range onEach(t, masters, "find /var/lib/ha-install -path '"+beforeChange+"/*'") {
		if left != "" {
			t.Errorf("%s keeps %s", host, left)
		}
	}
}

// unchanged wants no host of the cluster to be changed meanwhile.
func unchanged(t *testing.T, what string, meanwhile func()) {
	t.Helper()
	awaitProbePodsGone(t)
	before := onEach(t, baseHosts, clusterFootprint)
	meanwhile()
	wantSame(t, what, before, onEach(t, baseHosts, clusterFootprint))
}
