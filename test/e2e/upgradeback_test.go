//go:build e2e

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/lab"
)

// upgradeAndBack upgrades reversibly, goes back, and then all the way. The probes write throughout,
// and read every write back.
func upgradeAndBack(t *testing.T) {
	before, after := older(t)
	const manifests = "cat /etc/kubernetes/manifests/*.yaml"
	was, kubeconfig := onEach(t, masters, manifests), kubeconfigOf(t, before)
	names := startLookups(t)
	judge, ps := names.watch(t, "upgrade and back"), startProbes(t, kubeconfig, asTheyAre)
	reversible := []string{"upgrade", "--reversible", "-o", "json", after}
	killedThenFinished(t, []killPoint{{phase: "restart", host: "cp-2", inside: true, after: 3 * time.Second}}, reversible...)
	minor := strings.Split(lab.OlderVersion, ".")[1]
	for _, master := range masters {
		if said := kubectlOn(t, master, "get", "--raw", "/version"); !strings.Contains(said, lab.DefaultVersion) || !strings.Contains(said, `"emulationMinor": "`+minor+`"`) {
			t.Errorf("%s: %s", master, said)
		}
	}
	awaitFaultless(t, before, time.Minute)
	wantPrinted(t, ha(t, "status", before), 0, "masters emulate "+lab.OlderVersion)
	ha(t, "upgrade", after).want(t, 3, "upgrade finalize", "upgrade back")
	kubectl(t, "create", "deployment", "between", "--image=none", "--replicas=0")
	kubectl(t, "create", "secret", "generic", "between", "--from-literal=a=b")

	back := []string{"upgrade", "back", "-o", "json", before}
	killedThenFinished(t, []killPoint{{phase: "restart", host: "cp-1"}}, back...)
	ps.unnoticed(t, "upgrade --reversible and upgrade back")
	judge()
	names.stop(t)
	wantRelease(t, lab.OlderVersion, masters, "w-1")
	wantSame(t, "the manifests after upgrade back", was, onEach(t, masters, manifests))
	kubectl(t, "delete", "deployment/between", "secret/between")

	ps = startProbes(t, kubeconfig, asTheyAre)
	killedThenFinished(t, nil, reversible...)
	finalize := []string{"upgrade", "finalize", "-o", "json", after}
	killedThenFinished(t, []killPoint{{phase: "upgrade", host: "cp-2"}}, finalize...)
	ps.unnoticed(t, "upgrade --reversible and upgrade finalize")
	wantRelease(t, lab.DefaultVersion, masters, "w-1")
	ha(t, "upgrade", "back", before).want(t, 3, "no way back")
	nothingLeft(t, after)
}

// kubectlOn asks a master's own API server.
func kubectlOn(t *testing.T, master string, args ...string) string {
	t.Helper()
	return onHost(t, master, append([]string{"kubectl", "--kubeconfig", "/etc/kubernetes/admin.conf", "--server", "https://127.0.0.1:6443", "--tls-server-name", "kubernetes"}, args...)...)
}
