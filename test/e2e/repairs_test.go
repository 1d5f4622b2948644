//go:build e2e

package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// The repairs in this file run once, without kills, on a cluster of any layout.

// replaceReinstalled wipes cp-3 and replaces it in place. prepare may get the bare host ready.
func replaceReinstalled(t *testing.T, path string, prepare ...func(*testing.T, ...string)) {
	const lost = "cp-3"
	old := memberIDs(t, masters)
	through(t, path, "replace of "+lost+", installed anew", func() {
		bareAgain(t, lost)
		for _, f := range prepare {
			f(t, lost)
		}
	}, "replace", "--confirm", lost, path, lost)
	wantNothingToApply(t, path, "after replace")
	wantMembers(t, masters)
	if memberIDs(t, masters) == old {
		t.Errorf("the members did not change:\n%s", old)
	}
}

// recoverFromSurvivor loses two masters under clients, and rebuilds the cluster on the third. The two then
// return with a quorum of their own, and join. From the recovery on, no write may fail.
func recoverFromSurvivor(t *testing.T, path string) {
	lost, kubeconfig := []string{"cp-2", "cp-3"}, kubeconfigOf(t, path)
	ha(t, "etcd", "move-leader", path, survivor).want(t, 0) // so it has every acknowledged write
	ps := startProbes(t, kubeconfig, fewWrites)
	for _, host := range lost {
		turnOff(t, host)
	}
	command := []string{"recover", "--confirm", clusterName, "--backup-directory", t.TempDir(), path}
	r := ha(t, append(command, "--lost", strings.Join(lost, ","))...)
	r.want(t, 0)
	ps.await(t, 10, time.Minute)
	ps.readBack(t, "recover in "+r.took.Round(time.Second).String())
	wantMembers(t, []string{survivor})

	ps = startProbes(t, kubeconfig, asTheyAre, fewWrites)
	turnOnOld(t, lost...)
	awaitOnHost(t, lost[0], "a leader among the members of the cluster before", linearizableRead)
	ps.await(t, 15*crowdedRate, time.Minute) // for their API servers and keepalived
	for host, shown := range onEach(t, masters, "ip -oneline address show to "+theLab.VIP) {
		if shown != "" && slices.Contains(lost, host) {
			t.Errorf("%s has come back with the old cluster, and taken the VIP", host)
		}
	}
	r = ha(t, command...)
	ps.unnoticed(t, "the old masters return, and join in "+r.took.Round(time.Second).String())
	r.want(t, 0)
	wantNothingToApply(t, path, "after recover")
	wantMembers(t, masters)
}

const linearizableRead = `etcdctl --endpoints https://127.0.0.1:2379 --cacert /etc/kubernetes/pki/etcd/ca.crt \
	--cert /etc/kubernetes/pki/etcd/healthcheck-client.crt --key /etc/kubernetes/pki/etcd/healthcheck-client.key get --consistency=l nothing`

// upgradeAFlag gives every API server a flag. It leaves that in place.
func upgradeAFlag(t *testing.T) {
	const flag, value = "audit-log-maxage", "90"
	path := withAPIServerFlag(t, flag, value)
	through(t, path, "an upgrade that restarts every master", nil, "upgrade", "--yes", path)
	wantRunningFlag(t, flag, value)
	awaitFaultless(t, path, time.Minute)
}

// onTheCluster runs a test on the lab's usual cluster, once that is healthy.
func onTheCluster(test func(*testing.T, string)) func(*testing.T) {
	return func(t *testing.T) {
		path := writeInventory(t, nil, nil)
		awaitFaultless(t, path, 3*time.Minute)
		test(t, path)
	}
}
