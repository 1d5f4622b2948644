//go:build e2e

package e2e

import (
	"testing"
	"time"
	"os"
	"github.com/ha-install/ha-install/test/lab"
)

func TestFixture(t *testing.T) {
	all := prepareTenants(t)
	path := all.inventory(t, lab.DefaultVersion)
	r := ha(t, "apply", path)
	os.WriteFile("/tmp/team/real/install-with-addons.txt", []byte(r.stdout+r.stderr), 0o644)
	r.want(t, 0)
	for i := 0; i < 36; i++ {
		s := kubectl(t, "-n", ledgerNamespace, "get", "pods", "-l", ledgerInstances, "-o", `jsonpath={..conditions[?(@.type=="Ready")].status}`)
		if s == "True True" { t.Log("ready after", i*5); break }
		time.Sleep(5*time.Second)
	}
	t.Log(kubectl(t, "get", "pods", "-A", "-o", "wide"))
	l := startLedger(t, kubeconfigOf(t, path))
	time.Sleep(3*time.Second)
	l.check(t, "idle")
	restartTenants(t)
	l.check(t, "restart")
}

func TestRecreate(t *testing.T) {
	recreate(t, baseHosts...)
	theLab.PowerOff(t.Context(), "w-2")
	path := "/work/main/.lab/inventory.yaml"
	r := ha(t, "apply", path)
	os.WriteFile("/tmp/team/real/install.txt", []byte(r.stdout+r.stderr), 0o644)
	r.want(t, 0)
	awaitFaultless(t, path, time.Minute)
	r = ha(t, "status", path)
	os.WriteFile("/tmp/team/real/status.txt", []byte(r.stdout+r.stderr), 0o644)
}
