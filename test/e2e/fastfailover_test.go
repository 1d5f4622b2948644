//go:build e2e

package e2e

import (
	"strings"
	"testing"
	"time"
)

// fastFailover turns spec.failover to fast and back under clients, and drills in between.
func fastFailover(t *testing.T) {
	standard := writeInventory(t, nil, nil)
	fast := writeInventory(t, nil, func(d document) { d.spec()["failover"] = "fast" })
	awaitFaultless(t, standard, 3*time.Minute)
	ha(t, "upgrade", "--yes", fast).want(t, 3, "HAProxy is not configured for spec.failover: fast")
	switchTo := func(path string, wantFlags int) {
		t.Helper()
		ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
		ha(t, "apply", "--yes", path).want(t, 0)
		ps.unnoticed(t, "a change of spec.failover")
		const flags = `cat /proc/[0-9]*/cmdline 2>/dev/null | tr '\0' '\n' | grep -E '^--(election-timeout|leader-elect-lease-duration|etcd-readycheck-timeout)='; :`
		for host, running := range onEach(t, masters, flags) {
			if n := len(strings.Fields(running)); n != wantFlags {
				t.Errorf("%s runs with %q, want %d such flags", host, running, wantFlags)
			}
		}
	}
	switchTo(fast, 4)
	awaitFaultless(t, fast, 3*time.Minute)
	for _, s := range played(t, ha(t, "drill", "--confirm", clusterName, "-o", "json", "--scenario", "etcd,scheduler,controller-manager", fast)).Scenarios {
		taken, _ := s.TakenOver()
		t.Logf("%-18s longest write gap %s, moved %s, taken over after %s", s.Scenario, s.WriteGap(), s.Moved, taken)
	}
	switchTo(standard, 0)
}
