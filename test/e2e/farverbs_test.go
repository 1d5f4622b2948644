//go:build e2e

package e2e

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/test/fake/slowline"
	"github.com/ha-install/ha-install/test/lab"
)

// farOperator runs verbs from far away, and checks the cluster from nearby.
type farOperator struct {
	t         *testing.T
	near, far string // inventories
	store     string // for backups
}

// fromFar waits for a healthy cluster, then moves the operator away until the test ends.
func fromFar(t *testing.T) farOperator {
	t.Helper()
	near := writeInventory(t, nil, nil)
	awaitFaultless(t, near, 3*time.Minute)
	return farOperator{t: t, near: near, far: farInventory(t), store: t.TempDir()}
}

// must runs a verb that has to succeed, and to leave a healthy cluster.
func (o farOperator) must(args ...string) result {
	o.t.Helper()
	r := ha(o.t, args...)
	o.t.Logf("%s %s took %s", args[0], filepath.Base(args[1]), r.took.Round(time.Second))
	r.want(o.t, 0)
	awaitFaultless(o.t, o.near, 2*time.Minute)
	return r
}

func farIdleApply(t *testing.T) {
	o, plan := fromFar(t), filepath.Join(t.TempDir(), "plan.json")
	if r := o.must("apply", o.far); strings.Contains(r.stdout, "warnings:") || !strings.Contains(r.stdout, "nothing to change") {
		t.Errorf("want no change and no warning\n%s", r.tail())
	}
	o.must("plan", "--out", plan, o.far)
	o.must("apply", "--plan", plan, o.far)
}

func farDrill(t *testing.T) {
	o := fromFar(t)
	r := ha(t, "drill", "--confirm", clusterName, "--scenario", "master", "-o", "json", o.far)
	for _, s := range played(t, r).Scenarios {
		if s.Workload != nil && s.Workload.Late > s.Workload.Requests/2 {
			t.Errorf("%d of %d requests to a pod count as late", s.Workload.Late, s.Workload.Requests)
		}
		for _, c := range s.Clients {
			t.Logf("%s: no write for %s", c.Kind, c.WriteGap.Duration())
		}
	}
	t.Logf("took %s", r.took.Round(time.Second))
}

func farRenew(t *testing.T) {
	o := fromFar(t)
	o.must("certs", "renew", "--all", o.far)
}

func farRotate(t *testing.T) {
	o := fromFar(t)
	o.must("certs", "rotate-ca", o.far)
	o.must("certs", "rotate-ca", "--finish", "--ignore-old-pods", o.far)
}

// farReboot also reboots the bastion, which ends every connection of the run.
func farReboot(t *testing.T) {
	o := fromFar(t)
	o.must("reboot", o.far, "cp-2", bastionHost)
}

func farRestore(t *testing.T) {
	o := fromFar(t)
	made := backedUp(t, o.must("backup", "create", "-o", "json", "--directory", o.store, o.far))
	o.must("restore", "--confirm", clusterName, "--from", made.Path, "--backup-directory", o.store, o.far)
}

func farRecover(t *testing.T) {
	o := fromFar(t)
	onEach(t, []string{"cp-1", "cp-3"}, stopControlPlane)
	o.must("recover", "--confirm", clusterName, "--backup-directory", o.store, o.far)
}

func farReplace(t *testing.T) {
	o, old := fromFar(t), memberIDs(t, masters)
	bareAgain(t, "cp-2")
	o.must("replace", "--confirm", "cp-2", "--backup-directory", o.store, o.far, "cp-2")
	wantAnother(t, o.near, old)
}

func farRemove(t *testing.T) {
	o := fromFar(t)
	ha(t, "remove", "--confirm", "w-1", o.far, "w-1").want(t, 0)
	wantCleaned(t, "w-1")
	o.must("apply", o.far)
}

// farUpgrade installs its own cluster. The uploads fill the line, which all hosts share behind the bastion.
func farUpgrade(t *testing.T) {
	recreate(t, baseHosts...)
	ha(t, "apply", writeInventoryOf(t, lab.OlderVersion, nil, nil)).want(t, 0)
	o, thin := fromFar(t), farLine
	thin.Up = 20 * slowline.Mbit
	theLine.Reshape(thin)
	o.must("upgrade", "--yes", "--backup-directory", o.store, o.far)
}

// farReset leaves no cluster.
func farReset(t *testing.T) {
	o := fromFar(t)
	ha(t, "reset", "--confirm", clusterName, "--backup-directory", o.store, o.far).want(t, 0)
	onEach(t, masters, "test ! -e /etc/kubernetes/manifests/etcd.yaml")
}
