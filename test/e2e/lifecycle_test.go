//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
)

var (
	allHosts   = slices.Concat(baseHosts, moreHosts)
	allMasters = []string{"cp-1", "cp-2", "cp-3", "cp-4", "cp-5"}
)

func reset(t *testing.T) { resetOf(t, baseHosts, masters) }

// resetOf checks that a reset needs the cluster's name, stops everything, and moves keys and
// data aside. It must leave a backup that the inventory's recipients can decrypt.
func resetOf(t *testing.T, hosts, controlPlanes []string) {
	id, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	identity := filepath.Join(t.TempDir(), "identity")
	if err := os.WriteFile(identity, []byte(id.String()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	path := writeInventory(t, hosts, func(d document) {
		d.spec()["backup"] = map[string]any{"recipients": []string{id.Recipient().String()}}
	})
	awaitProbePodsGone(t)
	before := onEach(t, hosts, clusterFootprint)
	ha(t, "reset", "--confirm", "production", path).want(t, 64, "production", clusterName, "nothing was changed")
	ha(t, "reset", path).want(t, 64, "--confirm")
	ha(t, "reset", "--confirm", clusterName, "--backup-directory", "/dev/null", path).want(t, 1, "nothing was taken down", "--no-backup")
	wantSame(t, "a refused reset", before, onEach(t, hosts, clusterFootprint))

	const containerd = "systemctl show --property MainPID --value containerd.service"
	running := onEach(t, hosts, containerd)
	r := ha(t, "reset", "--confirm", clusterName, "-o", "json", path)
	r.want(t, 0)
	made := backedUp(t, r)
	if v := ha(t, "backup", "verify", "--identity", identity, made.Path); v.code != 0 || !strings.Contains(v.stdout, "secrets decrypted, CA matches") || !made.Manifest.Quorum {
		t.Errorf("the backup taken by reset: exit %d, %+v\n%s", v.code, made.Manifest, v.tail())
	}
	wantSame(t, "the process of containerd", running, onEach(t, hosts, containerd))
	t.Logf("reset of %d hosts in %s", len(hosts), r.took.Round(100*time.Millisecond))
	const alive = `for p in /proc/[0-9]*; do read -r name <$p/comm && case $name in
		kubelet|etcd|kube-apiserver|kube-controller*|kube-scheduler|kube-proxy|flanneld|coredns|haproxy|keepalived) echo "$name";; esac; done 2>/dev/null
		ip -oneline address show | grep -o -e ' 198.51.100.10/[0-9]*' -e cni0 -e flannel.1
		ls -d /etc/kubernetes/manifests/*.yaml /etc/kubernetes/*.conf /var/lib/etcd/member /var/lib/ha-install/cluster.json 2>/dev/null
		ls /etc/cni/net.d/*.conf /etc/cni/net.d/*.conflist /etc/cni/net.d/*.json 2>/dev/null # what containerd takes for a network
		mount | grep /var/lib/kubelet
		exit 0`
	for host, left := range onEach(t, hosts, alive) {
		if left != "" {
			t.Errorf("%s: left after reset:\n%s", host, left)
		}
	}
	wantNoSecrets(t, hosts...)
	for host, kept := range onEach(t, controlPlanes, `ls /etc/cni/net.d/*.ha-install-*`) {
		if !strings.Contains(kept, "/10-flannel.conflist.ha-install-") {
			t.Errorf("%s: moved aside is %q, want the network's configuration", host, kept)
		}
	}
}

// wantNoSecrets searches the files of hosts that have left for keys, and for etcd's data.
func wantNoSecrets(t *testing.T, hosts ...string) {
	t.Helper()
	const search = `find /etc /root /tmp /var /opt -xdev \( -path /etc/ssh -o -path /etc/ssl -o -path /var/lib/containerd \) -prune -o \
			-type f -size -1024k -print0 | xargs -0r grep -lIE -e '^-----BEGIN .*PRIVATE KEY|client-key-data|AGE-SECRET-KEY|secretbox:'
		find /var/lib/etcd* /var/lib/ha-install /var/log/kubernetes /var/log/pods \( -name db -o -name '*.db' -o -name '*.log' \) 2>/dev/null
		exit 0`
	for host, found := range onEach(t, hosts, search) {
		if found != "" {
			t.Errorf("%s has left, and keeps:\n%s", host, found)
		}
	}
}
