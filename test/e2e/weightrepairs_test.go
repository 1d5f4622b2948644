//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/test/lab/weight"
)

// leaveBackup keeps the backup before a change off the operator's line.
const leaveBackup = "--leave-backup-on-masters"

func heavyIdle(t *testing.T, c fullCluster) {
	line := onTheLine()
	_, r := askStatus(t, c.path)
	r.want(t, 0)
	t.Logf("status took %s", r.took.Round(100*time.Millisecond))
	if r := timed(t, "apply", c.path, "-o", "json"); r.changed(t) != 0 {
		t.Errorf("apply changed something\n%s", r.tail())
	}
	wantCopies(t, "the operator's line", line(), 0, c.compressed())
}

// heavyReplace kills replace while the learner fetches the database. The master has lost only its data, so no software crosses the line.
func heavyReplace(t *testing.T, c fullCluster) {
	const lost = "cp-3"
	leadAt(t, survivor)
	old := memberAt(t, lost).id
	shell(t, lost, stopControlPlane+"rm -rf /var/lib/etcd/member; systemctl start kubelet")
	time.Sleep(gapLimit()) // the loss may fail writes, and the repair may not
	ps := startProbes(t, c.kubeconfig, asTheyAre, fewWrites)
	line, link := onTheLine(), receivedBy(t, lost)
	var learner *listedMember
	replace := []string{"replace", "--confirm", lost, leaveBackup, "--backup-directory", t.TempDir(), "-o", "json", c.path, lost}
	killedHalfWay(t, link, c.size, replace, func() {
		if learner = memberAt(t, lost); learner == nil || !learner.learner {
			t.Fatalf("after the kill, the member on %s is %+v; want a learner", lost, learner)
		}
	})
	ps.unnoticed(t, "replace")
	wantCopies(t, "the link of "+lost, link(), 1, c.size)
	wantCopies(t, "the operator's line", line(), 0, c.compressed())
	if now := memberAt(t, lost); now == nil || now.id == old || learner != nil && now.id != learner.id {
		t.Errorf("the member on %s is %+v; it was %s, and the learner was %+v", lost, now, old, learner)
	}
	c.wantWhole(t)
}

// heavyRecover rebuilds the cluster on one master. The others then join without a limit: heavyReplace has tried that transfer.
func heavyRecover(t *testing.T, c fullCluster) {
	lost := []string{"cp-2", "cp-3"}
	leadAt(t, survivor) // so it has every acknowledged write
	ps := startProbes(t, c.kubeconfig, asTheyAre, fewWrites)
	for _, host := range lost {
		turnOff(t, host)
	}
	recovery := []string{"recover", "--confirm", clusterName, leaveBackup, "--backup-directory", t.TempDir(), "-o", "json", c.path}
	line := onTheLine()
	c.outageOf(t, func() { timed(t, append(recovery, "--lost", strings.Join(lost, ","))...) })
	ps.await(t, 10, time.Minute)
	ps.readBack(t, "recover")
	wantCopies(t, "the operator's line", line(), 0, c.compressed())

	limitLinks(t, 0, survivor)
	turnOnOld(t, lost...)
	for _, host := range lost {
		awaitOnHost(t, host, "an etcd of the cluster before", "pgrep -x etcd")
	}
	timed(t, recovery...)
	c.wantWhole(t)
}

// heavyStore outlives a part, so that the restores send no second backup across the line.
func heavyStore() string { return filepath.Join(theLab.Dir, "backups-of-weight") }

func heavyBackup(t *testing.T, c fullCluster) {
	if err := os.RemoveAll(heavyStore()); err != nil {
		t.Fatal(err)
	}
	ps := startProbes(t, c.kubeconfig, asTheyAre, fewWrites)
	line := onTheLine()
	made := backedUp(t, killedHalfWay(t, line, c.compressed(), []string{"backup", "create", "--directory", heavyStore(), "-o", "json", c.path}))
	ps.unnoticed(t, "backup create")
	wantCopies(t, "the operator's line", line(), 1, c.compressed())
	if stored, err := os.Stat(filepath.Join(made.Path, backup.SnapshotFile)); err != nil || stored.Size() < c.size*9/10 {
		t.Errorf("the stored snapshot is not the plain database: %v, %v", stored, err)
	}
	ha(t, "backup", "verify", made.Path).want(t, 0)
}

// backupHere returns a backup of this cluster on the operator's machine. If there is none, it takes one without any limit.
func (c fullCluster) backupHere(t *testing.T) string {
	t.Helper()
	ca, err := os.Stat(filepath.Join(rootOf(t, survivor), "etc/kubernetes/pki/ca.crt")) // an install and a rotation write it
	if err != nil {
		t.Fatal(err)
	}
	all, err := backup.In(heavyStore(), clusterName).List()
	if err == nil && len(all) > 0 && all[0].Err == nil && all[0].Manifest.Time.After(ca.ModTime()) {
		return all[0].Path
	}
	if err := os.RemoveAll(heavyStore()); err != nil {
		t.Fatal(err)
	}
	var made result
	withoutLimits(t, func() { made = timed(t, "backup", "create", "--directory", heavyStore(), "-o", "json", c.path) })
	return backedUp(t, made).Path
}

func heavyRestoreFromOperator(t *testing.T, c fullCluster) {
	from := c.backupHere(t)
	onEach(t, masters, dropOldData)
	line := onTheLine()
	c.restore(t, from, line, c.compressed())
	wantCopies(t, "the operator's line", line(), 1, c.compressed())
}

// heavyRestoreFromMaster kills restore while the masters pass snapshots to each other.
func heavyRestoreFromMaster(t *testing.T, c fullCluster) {
	here := c.backupHere(t)
	onEach(t, masters, dropOldData)
	from, err := weight.PlaceBackup(t.Context(), theLab, "cp-2", here)
	if err != nil {
		t.Fatal(err)
	}
	const copies = 3 // to the other two masters, and a second one of the backup before the restore
	line, links := onTheLine(), receivedBy(t, masters...)
	c.restore(t, from, links, copies*c.compressed())
	wantCopies(t, "the masters' links", links(), copies, c.compressed())
	wantCopies(t, "the operator's line", line(), 0, c.compressed())
}

// restore goes back to a backup, and is killed when half of those bytes have passed.
func (c fullCluster) restore(t *testing.T, from string, passed counter, whole int64) {
	t.Helper()
	makeConfigMap(t, "after-backup")
	restore := []string{"restore", "--again", "--confirm", clusterName, "--from", from, leaveBackup, "--backup-directory", t.TempDir(), "-o", "json", c.path}
	c.outageOf(t, func() { killedHalfWay(t, passed, whole, restore) })
	if kubectl(t, "get", "configmap", "after-backup", "--ignore-not-found") != "" {
		t.Error("an object that is newer than the backup has stayed")
	}
	c.wantWhole(t)
}
