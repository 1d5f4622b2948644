//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

func addIPv6Suite() []part {
	return []part{
		{"under the database", addIPv6UnderTheDatabase},
		{"a backup from before", addIPv6AfterARestore},
		{"bare again", func(t *testing.T) { recreate(t, baseHosts...) }},
	}
}

// ownedByNode is a Secret that the garbage collector would delete with a Node. It takes the Node's UID.
const ownedByNode = `apiVersion: v1
kind: Secret
metadata: {name: of-w-1, namespace: default, ownerReferences: [{apiVersion: v1, kind: Node, name: w-1, uid: %s}]}
`

// whatNodesKeep lists what registering again would lose.
func whatNodesKeep(t *testing.T) string {
	return kubectl(t, "get", "nodes", "-o", `jsonpath={range .items[*]}{.spec.podCIDR} {.metadata.labels} {.metadata.annotations.rack} {.spec.taints}{"\n"}{end}`) + readySince(t)
}

// addIPv6UnderTheDatabase kills the run in a master's turn, and while a Node is being replaced.
func addIPv6UnderTheDatabase(t *testing.T) {
	undisturbed.state = nil
	all := prepareTenants(t)
	t.Cleanup(func() {
		if err := theLab.Recreate(context.Background(), "w-2"); err != nil {
			t.Error(err)
		}
	})
	db, old := all.install(t, lab.DefaultVersion), all.inventory(t, lab.DefaultVersion)
	all.edit = dualStack
	path := all.inventory(t, lab.DefaultVersion)
	wantSaid(t, ha(t, "migrate", "network", path), ipv6Of("w-2")+" is on no interface")
	addIPv6(t, all.hosts...)
	wantSaid(t, ha(t, "plan", path), "ha-install migrate network")
	ha(t, "migrate", "network", "--plan", path).want(t, 2)

	kubectl(t, "label", "node", "w-1", "node-role.kubernetes.io/database=")
	kubectl(t, "annotate", "node", "w-1", "rack=7")
	kubectl(t, "taint", "node", "w-1", "old:PreferNoSchedule")
	applyManifest(t, "owned", fmt.Sprintf(ownedByNode, kubectl(t, "get", "node", "w-1", "-o", "jsonpath={.metadata.uid}")))
	before, names := whatNodesKeep(t), startLookups(t)
	judge, ps := names.watch(t, "adding IPv6"), startProbes(t, kubeconfigOf(t, old), asTheyAre)
	killedThenFinished(t, []killPoint{{phase: "restart", host: "cp-2"}, {phase: "register", host: "w-1", inside: true, after: 400 * time.Millisecond}},
		"migrate", "network", "-o", "json", path)
	ps.unnoticed(t, "adding IPv6")
	judge()
	names.stop(t)
	db.check(t, "adding IPv6")
	wantBothInstances(t, "at the end")

	if now := whatNodesKeep(t); now != before {
		t.Errorf("the Nodes have changed:\nbefore %s\nafter  %s", before, now)
	}
	kubectl(t, "get", "secret", "of-w-1")
	pods := kubectl(t, "get", "pods", "-A", "--field-selector=status.phase=Running,spec.hostNetwork=false", "-o", `jsonpath={range .items[*]}{.metadata.name} {.status.podIPs[*].ip}{"\n"}{end}`)
	for pod := range strings.Lines(pods) {
		if !strings.Contains(pod, ":") {
			t.Errorf("a pod has no IPv6 address: %s", pod)
		}
	}
	wantTunnelEnds(t, append(slices.Clone(baseNodes), "w-2")...)
	t.Run("policies", policiesInBothFamilies)
	wantNothingToApply(t, path, "with IPv6")
	ha(t, "migrate", "network", "--plan", path).want(t, 0)
	t.Run("nothing to upgrade", func(t *testing.T) { ha(t, "upgrade", "--plan", path).want(t, 0) })
	t.Run("an IPv6 VIP", func(t *testing.T) { addIPv6VIP(t, all) })
}

// addIPv6VIP asks the API at a second VIP, before and after the balancer that holds it has failed.
func addIPv6VIP(t *testing.T, all tenants) {
	all.edit = func(d document) {
		dualStack(d)
		d.spec()["loadBalancer"] = map[string]string{"ipv6VIP": lab.IPv6VIP}
	}
	path := all.inventory(t, lab.DefaultVersion)
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
	ha(t, "apply", path).want(t, 0)
	ps.unnoticed(t, "apply with ipv6VIP")
	ha(t, "upgrade", "--yes", "--backup-directory", t.TempDir(), path).want(t, 0)
	answers := func() {
		kubectl(t, "--server", "https://"+net.JoinHostPort(lab.IPv6VIP, "6443"), "--tls-server-name", lab.IPv6VIP, "--request-timeout=5s", "get", "nodes")
		held := onEach(t, []string{"lb-1", "lb-2"}, "ip -oneline address | grep -c -e "+lab.IPv6VIP+"/ -e "+theLab.VIP+"/; exit 0")
		if both := held["lb-1"] + held["lb-2"]; both != "20" && both != "02" {
			t.Errorf("the balancers hold %v of the VIPs, want both on one", held)
		}
	}
	answers()
	played(t, ha(t, "drill", "--confirm", clusterName, "-o", "json", "--scenario", "balancer", path))
	answers()
	wantNothingToApply(t, path, "with ipv6VIP")
}

// addIPv6AfterARestore restores a backup from before the change, and runs the command that restore prints.
func addIPv6AfterARestore(t *testing.T) {
	bareWithIPv6(t)
	old, path, store := writeInventory(t, nil, nil), writeInventory(t, nil, dualStack), t.TempDir()
	ha(t, "apply", old).want(t, 0)
	made := backedUp(t, ha(t, "backup", "create", "-o", "json", "--directory", store, old))
	t.Run("a firewall in the way", func(t *testing.T) {
		const rule = " PREROUTING -t raw -p udp --dport 8472 -j DROP"
		breakOn(t, "w-1", "ip6tables -I"+rule, "ip6tables -D"+rule)
		ha(t, "migrate", "network", path).want(t, 3, "over IPv6, UDP port 8472 does not reach w-1")
	})
	t.Run("a stranger at the second VIP", func(t *testing.T) {
		addIPv6(t, "lb-1", "lb-2")
		wantSaid(t, ha(t, "preflight", writeInventory(t, []string{"lb-1", "lb-2", "cp-1", "cp-2", "cp-3"}, func(d document) {
			d.spec()["loadBalancer"] = map[string]string{"ipv6VIP": ipv6Of("w-1")}
		})), "a machine that is not ours holds "+ipv6Of("w-1"))
	})
	ha(t, "migrate", "network", path).want(t, 0)
	ha(t, "restore", "--confirm", clusterName, "--from", made.Path, "--backup-directory", store, path).want(t, 3, "the data is restored", "ha-install migrate network")
	ha(t, "migrate", "network", path).want(t, 0)
	wantNothingToApply(t, path, "with IPv6 again")
	policiesInBothFamilies(t)
}
