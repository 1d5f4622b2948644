//go:build e2e

package e2e

import (
	"strings"
	"testing"
	"time"
)

// masterDiesDuringFinish loses a master while the running etcd members still trust only the old CA.
func masterDiesDuringFinish(t *testing.T) {
	needUndisturbed(t)
	undisturbed.state = nil
	bareSpare(t)
	path, after := writeInventory(t, nil, nil), place(t, "cp-3", nil)
	oldCA := shell(t, "cp-1", "cat /etc/kubernetes/pki/ca.crt")
	ha(t, "certs", "rotate-ca", path).want(t, 0)
	if r := (killPoint{phase: "balancer", host: "lb-2"}).kill(t, "certs", "rotate-ca", "--finish", "-o", "json", path); r.code != -1 {
		t.Fatalf("--finish was not killed; exit %d\n%s", r.code, r.tail())
	}
	ps := startProbes(t, kubeconfigOf(t, path), asTheyAre)
	if _, err := inject.PowerOff(t.Context(), "cp-3"); err != nil {
		t.Fatal(err)
	}
	awaitAdvice(t, path, "ha-install replace --with NEWHOST "+path+" cp-3")
	ha(t, "replace", "--confirm", "cp-3", "--with", newcomer, "--backup-directory", t.TempDir(), place(t, "", nil), "cp-3").want(t, 0)
	awaitAdvice(t, after, "ha-install certs rotate-ca --finish")
	ha(t, "certs", "rotate-ca", "--finish", after).want(t, 0)
	ps.stop(t, "a master that dies during certs rotate-ca --finish")
	awaitVerdict(t, after, 2*time.Minute, "PASS with nothing unfinished", func(r result) bool {
		return passes(r) && !strings.Contains(r.stdout, "being replaced")
	})
	if now := shell(t, newcomer, "cat /etc/kubernetes/pki/ca.crt"); strings.Contains(now, oldCA) {
		t.Error("the new master trusts the old CA")
	}

	bareAgain(t, "cp-3")
	ha(t, "apply", place(t, "", nil)).want(t, 0)
}

func awaitAdvice(t *testing.T, path, command string) {
	t.Helper()
	awaitVerdict(t, path, 2*time.Minute, command, func(r result) bool { return strings.Contains(r.stdout, command) })
}

// removeWithTheOldEndpoint needs the four masters that masterDiesDuringFinish leaves.
func removeWithTheOldEndpoint(t *testing.T) {
	old, current := place(t, "", nil), place(t, "", atOtherVIP.edit)
	awaitFaultless(t, old, 3*time.Minute)
	ha(t, "migrate", "endpoint", current).want(t, 0)
	ha(t, "migrate", "endpoint", "--finish", "--ignore-old-clients", current).want(t, 0)

	ps := startProbes(t, kubeconfigOf(t, current), asTheyAre)
	ha(t, "remove", "--confirm", newcomer, old, newcomer).want(t, 3, "was superseded at", "another endpoint than the cluster")
	ps.await(t, 40, time.Minute)
	ps.unnoticed(t, "remove with an inventory from before migrate endpoint")
	wantPrinted(t, ha(t, "status", old), 10, "this inventory was superseded")
	wantPrinted(t, ha(t, "inventory", old), 0, "vip: "+otherVIP)

	ha(t, "remove", "--confirm", newcomer, "--backup-directory", t.TempDir(), current, newcomer).want(t, 0)
	wantNothingToApply(t, atOtherVIP.inventory(t), "after remove with the current inventory")
}
