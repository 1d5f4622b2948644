//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/templates/fields"
	"github.com/ha-install/ha-install/test/lab/weight"
)

// unnoticed runs a verb that may fail no write, and may not fetch the database.
func (c fullCluster) unnoticed(t *testing.T, args ...string) result {
	t.Helper()
	ps := startProbes(t, c.kubeconfig, asTheyAre, fewWrites)
	line := onTheLine()
	r := timed(t, append(args, "-o", "json")...)
	ps.unnoticed(t, strings.Join(args[:2], " "))
	wantCopies(t, "the operator's line", line(), 0, c.compressed())
	return r
}

func heavyDefragment(t *testing.T, c fullCluster) {
	const inode = "stat -c %i /var/lib/etcd/member/snap/db"
	before := onEach(t, masters, inode+"; pgrep -x etcd")
	c.unnoticed(t, "etcd", "defragment", "--all", "--yes", c.path)
	for host, after := range onEach(t, masters, inode+"; pgrep -x etcd") {
		was, is := strings.Fields(before[host]), strings.Fields(after)
		if is[0] == was[0] || is[1] != was[1] {
			t.Errorf("%s: want another file under the same process; inode and process were %s, and are %s", host, was, is)
		}
	}
	c.wantWhole(t)
}

// heavyRestoreObjects brings back the ConfigMaps of one namespace from a booted backup.
func heavyRestoreObjects(t *testing.T, c fullCluster) {
	from, namespace := c.backupHere(t), weight.Namespace(weight.Namespaces/2)
	contents := func() string {
		return kubectl(t, "-n", namespace, "get", "configmaps", "-l", weight.Label, "-o", "jsonpath={.items[*].binaryData}")
	}
	before := contents()
	kubectl(t, "-n", namespace, "delete", "configmaps", "-l", weight.Label, "--wait=false")
	c.unnoticed(t, "restore", "objects", "--from", from, "-n", namespace, c.path)
	if after := contents(); before == "" || after != before {
		t.Errorf("the ConfigMaps had %d bytes, and have %d other ones", len(before), len(after))
	}
	c.wantObjects(t)
}

func heavyShutdown(t *testing.T, c fullCluster) {
	ps := startProbes(t, c.kubeconfig, asTheyAre, fewWrites)
	line := onTheLine()
	t.Cleanup(func() { heal(t) })
	timed(t, "shutdown", "--confirm", clusterName, leaveBackup, "--backup-directory", t.TempDir(), "-o", "json", c.path)
	awaitPowerOff(t, baseHosts)
	together(t, baseHosts, theLab.PowerOn)
	limitLinks(t, mastersRate, masters...)
	timed(t, "start", "-o", "json", c.path)
	wantCopies(t, "the operator's line", line(), 0, c.compressed())
	ps.await(t, 10, heavyStart)
	ps.readBack(t, "shutdown and start")
	c.wantWhole(t)
}

func heavyRotation(t *testing.T, c fullCluster) {
	oldCA := shell(t, "cp-1", "cat /etc/kubernetes/pki/ca.crt")
	c.unnoticed(t, "certs", "rotate-ca", c.path)
	c.kubeconfig = kubeconfigOf(t, c.path)
	c.unnoticed(t, "certs", "rotate-ca", "--finish", c.path)
	trusted := kubectl(t, "get", "configmaps", "--all-namespaces", "--field-selector", "metadata.name=kube-root-ca.crt", "-o", "jsonpath={.items[*].data}")
	if n := strings.Count(trusted, strings.Split(oldCA, "\n")[1]); n > 0 || strings.Count(trusted, "BEGIN CERTIFICATE") < weight.Namespaces {
		t.Errorf("%d namespaces still trust the old CA, or some trust none", n)
	}
	c.wantWhole(t)
}

// heavyUpgrade restarts each etcd and API server for a new flag. A new release would cost as many
// bytes of software as the backup has. That backup reaches the operator, as it does by default.
func heavyUpgrade(t *testing.T, c fullCluster) {
	const flag, value = "audit-log-maxage", "90"
	extra := func(name, value string) map[string]any {
		return map[string]any{"extraArgs": []any{map[string]any{"name": name, "value": value}}}
	}
	c.path = writeInventory(t, nil, func(d document) {
		changed := map[string]any{"apiServer": extra(flag, value), "etcd": map[string]any{"local": extra("max-wals", "6")}}
		d.spec()["kubeadm"] = fields.Merge(map[string]any{"clusterConfiguration": changed}, section(d.spec(), "kubeadm"))
	})
	ps := startProbes(t, c.kubeconfig, asTheyAre, fewWrites)
	line, store := onTheLine(), t.TempDir()
	killedHalfWay(t, line, c.compressed(), []string{"upgrade", "--yes", "--backup-directory", store, "-o", "json", c.path})
	ps.unnoticed(t, "upgrade")
	wantCopies(t, "the operator's line", line(), 1, c.compressed())
	ha(t, "backup", "verify", "--directory", store, c.path).want(t, 0)
	wantRunningFlag(t, flag, value)
	onEach(t, masters, "pgrep -f '^etcd .*--max-wals=6'")
	c.wantWhole(t)
}
