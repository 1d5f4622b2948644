//go:build e2e

package e2e

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/report/audit"
	"github.com/ha-install/ha-install/test/lab"
)

const (
	burstQuota = 64 * mega
	// burstPatience is two ticks of the masters' timers: the first may come before the deletion.
	burstPatience = 12 * time.Minute
)

// aBurstFillsEtcd deletes the objects that have filled etcd, and then only watches. The one setting is a small quota.
func aBurstFillsEtcd(t *testing.T) {
	borrowHosts(t)
	path := writeInventory(t, nil, func(d document) {
		etcd := section(section(section(d.spec(), "kubeadm"), "clusterConfiguration"), "etcd")
		section(etcd, "local")["extraArgs"] = []map[string]any{{"name": "quota-backend-bytes", "value": strconv.Itoa(burstQuota)}}
	})
	installWith(t, path)
	kubeconfig := kubeconfigOf(t, path)
	configMaps := newFiller(t, kubeconfig).client.CoreV1().ConfigMaps(metav1.NamespaceDefault)
	create := func(ctx context.Context, size int) error {
		noise := make([]byte, size)
		_, _ = rand.Read(noise) // it never fails
		meta := metav1.ObjectMeta{GenerateName: "burst-", Labels: map[string]string{"burst": "yes"}}
		_, err := configMaps.Create(ctx, &corev1.ConfigMap{ObjectMeta: meta, BinaryData: map[string][]byte{"noise": noise}}, metav1.CreateOptions{})
		return err
	}
	ps := startProbes(t, kubeconfig, asTheyAre, fewWrites)
	var refused error
	for i := 0; refused == nil && i < 2*burstQuota/pageful; i++ {
		refused = create(t.Context(), pageful)
	}
	if refused == nil || !strings.Contains(refused.Error(), spaceExceeded) {
		t.Fatalf("the quota was not reached: %v", refused)
	}
	full := membersNow(t, path)
	t.Logf("%d alarms; %s", len(full.Alarms), full.sizes())
	if err := configMaps.DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{LabelSelector: "burst"}); err != nil {
		t.Fatal(err)
	}

	deleted := time.Now()
	for create(t.Context(), 1) != nil {
		if time.Sleep(2 * time.Second); time.Since(deleted) > burstPatience {
			said, _ := askHosts(masters, "journalctl --unit hainstall-renew.service --quiet --no-pager --lines 25")
			t.Fatalf("etcd still refuses writes after %s: %v", burstPatience, said)
		}
	}
	t.Logf("writes returned %s after the deletion", time.Since(deleted).Round(time.Second))
	ps.await(t, 20, time.Minute)
	ps.readBack(t, "a burst")
	wantMended(t, path, full)
	awaitFaultless(t, path, 6*time.Minute) // the controllers lost their leases, and the kubelet backs off
}

// aDatabaseOfTheLastRelease gives a cluster of the last release every new default, within its version of Kubernetes.
func aDatabaseOfTheLastRelease(t *testing.T) {
	released, err := theLab.Released(t.Context(), lab.ReleasedCommit, os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	all := prepareTenants(t)
	recreate(t, all.hosts...)
	path := all.inventory(t, lab.DefaultVersion)
	if out, err := exec.CommandContext(t.Context(), released, "apply", path).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	before := auditPasses(t, released, path)
	l := startLedger(t, kubeconfigOf(t, path))

	through(t, path, "the first apply of this program", nil, "apply", path)
	l.check(t, "the first apply of this program")
	through(t, path, "an upgrade to the new defaults", nil, "upgrade", "--yes", path)
	l.check(t, "an upgrade to the new defaults")
	wantBothInstances(t, "when upgrade ends")
	defaultsAtWork(t)
	wantNothingToApply(t, path, "after the upgrade")
	after := auditPasses(t, binary, path)
	if t.Logf("audit: %d checks passed before, and %d do now", before, after); after < before {
		t.Error("the audit's figure has fallen")
	}
}

func auditPasses(t *testing.T, program, path string) int {
	t.Helper()
	var report audit.Report
	out, err := exec.CommandContext(t.Context(), program, "audit", "-o", "json", path).Output()
	if unread := json.Unmarshal(out, &report); unread != nil || report.Counts[audit.Pass] == 0 {
		t.Fatalf("%s audit: %v, %v\n%s", program, err, unread, out)
	}
	return report.Counts[audit.Pass]
}
