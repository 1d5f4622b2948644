//go:build e2e

package e2e

import (
	"testing"
	"time"
)

// routedReboot also shows that a node's balancer starts by itself, since its kubelet needs it.
func routedReboot(t *testing.T) {
	path := needRouted(t)
	ps := probesOnTheWorker(t, path, asTheyAre)
	ha(t, "reboot", path, "cp-1", "cp-2").want(t, 0)
	ps.unnoticed(t, "reboot of two masters")
	ha(t, "reboot", path, "w-1").want(t, 0)
	wantNothingToApply(t, path, "after the reboots")
}

// routedRotateCA changes the CA by which every node's balancer checks the masters.
func routedRotateCA(t *testing.T) {
	path := needRouted(t)
	ready := readySince(t)
	for _, args := range [][]string{{path}, {"--finish", "--ignore-old-pods", path}} {
		ps := probesOnTheWorker(t, path, asTheyAre)
		ha(t, append([]string{"certs", "rotate-ca"}, args...)...).want(t, 0)
		ps.unnoticed(t, "certs rotate-ca")
	}
	if now := readySince(t); now != ready {
		t.Errorf("a Node was not ready:\nbefore %s\nafter  %s", ready, now)
	}
	wantNothingToApply(t, path, "after the rotation")
}

func routedRestore(t *testing.T) {
	wantRestoreToForget(t, needRouted(t))
	wantLocalLists(t, baseNodes, masters...)
}

// wantRestoreToForget takes a backup, writes an object, and restores the backup.
func wantRestoreToForget(t *testing.T, path string) {
	t.Helper()
	store := t.TempDir()
	made := backedUp(t, ha(t, "backup", "create", "-o", "json", "--directory", store, path))
	kubectl(t, "create", "configmap", "later")
	ha(t, "restore", "--confirm", clusterName, "--from", made.Path, "--backup-directory", store, path).want(t, 0)
	awaitFaultless(t, path, 2*time.Minute)
	if left := kubectl(t, "get", "configmap", "later", "--ignore-not-found"); left != "" {
		t.Errorf("the restore has kept %s", left)
	}
}
