//go:build e2e

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/lab"
)

func adoptInDualStack(t *testing.T) { adoptWith(t, inventory.IPv4, inventory.IPv6) }

func adoptWithOnlyIPv6(t *testing.T) { adoptWith(t, inventory.IPv6) }

// adoptWith takes over a handmade cluster of these families, upgrades it, and joins a master again.
func adoptWith(t *testing.T, families ...inventory.Family) {
	undisturbed.state = nil
	m := handmade{
		from: lab.OlderVersion, to: lab.DefaultVersion, balancers: []string{"lb-1", "lb-2"}, port: 6443, families: families,
		kubelet: `[{name: node-ip, value: "OWN"}]`,
		cluster: "apiServer: {extraEnvs: *frugal}\ncontrollerManager: {extraEnvs: *frugal}\netcd: {local: {extraEnvs: *frugal}}\n",
	}
	m.build(t)
	at := lookFirst(t, m, func(d document, version string) {
		d.spec()["adopted"].(map[string]any)["packages"] = false // their repository has only IPv4
		fromBundle(theLab.Bundle(version))(d)
	})
	old, path, store := at(m.from), at(m.to), t.TempDir()
	awaitFaultless(t, old, 2*time.Minute)
	ha(t, "adopt", "--backup-directory", store, old).want(t, 0)

	ps := startProbes(t, kubeconfigOf(t, old), asTheyAre)
	ha(t, "upgrade", "--yes", "--backup-directory", store, path).want(t, 0)
	ps.unnoticed(t, "upgrade")
	wantRelease(t, m.to, masters, "w-1")

	ha(t, "remove", "--force", "--confirm", "cp-3", "--backup-directory", store, path, "cp-3").want(t, 0)
	ha(t, "apply", path).want(t, 0)
	wantNothingToApply(t, path, "after cp-3 has joined again")
	for _, node := range baseNodes {
		got := kubectl(t, "get", "node", node, "-o", `jsonpath={.status.addresses[?(@.type=="InternalIP")].address};{.spec.podCIDRs[*]}`)
		if addresses, subnets, _ := strings.Cut(got, ";"); addresses != strings.Join(m.addresses(node), " ") || len(strings.Fields(subnets)) != len(families) {
			t.Errorf("the Node %s has the addresses %s and the pod subnets %s", node, addresses, subnets)
		}
	}
}
