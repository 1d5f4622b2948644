//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/templates/fields"
	"github.com/ha-install/ha-install/test/lab"
)

// releasedSuite takes a cluster of an earlier program to today's software, and then to the newest minor.
func releasedSuite() []part {
	return []part{
		{"balancers of an earlier release", takeOverOldBalancers},
		{"a cluster of the last release", takeOverFromTheRelease},
		{"newer software within the patch", newerSoftware},
		{"the new defaults", defaultsAtWork},
		{"a dropped gate", droppedGate},
		{"upgrade", upgradeToNewest},
		{"install", installNewest},
	}
}

// installBy makes a cluster of the older minor with the program of a commit, and returns its inventory.
func installBy(t *testing.T, commit string) string {
	released, err := theLab.Released(t.Context(), commit, os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	recreate(t, baseHosts...)
	path := writeInventoryOf(t, lab.OlderVersion, nil, nil)
	if out, err := exec.CommandContext(t.Context(), released, "apply", path).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return path
}

// takeOverFromTheRelease gives a cluster the protections that restart nothing. The others wait for upgrade.
func takeOverFromTheRelease(t *testing.T) {
	const processes = "for name in etcd kube-apiserver kubelet containerd; do pidof $name || true; done"
	path := installBy(t, lab.ReleasedCommit)
	before := onEach(t, baseNodes, processes)
	through(t, path, "the first apply of this program", nil, "apply", path)
	wantSame(t, "the first apply of this program", before, onEach(t, baseNodes, processes))
	onEach(t, masters, "systemctl is-active hainstall-backup.timer && systemctl is-active hainstall-renew.timer")
	onEach(t, baseNodes, "systemctl is-active hainstall-tunnel.service")
	awaitFaultless(t, path, time.Minute)
}

// takeOverOldBalancers has running balancers take the name that HAProxy 3.3 needs for their frontend.
func takeOverOldBalancers(t *testing.T) {
	path := installBy(t, "5ae2ec2c")
	const hasOldName = "grep -x 'frontend kube-apiserver' /etc/haproxy/haproxy.cfg"
	onEach(t, baseHosts[:2], hasOldName)
	through(t, path, "the first apply of this program", nil, "apply", path)
	onEach(t, baseHosts[:2], "! "+hasOldName)
	awaitFaultless(t, path, time.Minute)
}

// newerSoftware leaves a drop-in that the new containerd would load by itself, and that would stop it.
func newerSoftware(t *testing.T) {
	const warning = "can lose committed writes"
	path := writeInventoryOf(t, lab.OlderVersion, nil, nil)
	wantPrinted(t, ha(t, "status", path), 0, warning)
	wantPrinted(t, ha(t, "versions", path), 0, warning, "with a newer etcd")
	shell(t, "w-1", "mkdir -p /etc/containerd/conf.d && echo 'not TOML' >/etc/containerd/conf.d/stale.toml")
	through(t, path, "an upgrade within the patch", nil, "upgrade", "--yes", path)
	wantRelease(t, lab.OlderVersion, masters, "w-1")
	onEach(t, baseNodes, "ctr version | grep -c 'Version: *"+upstream.Containerd+"' | grep -x 2")
	if r := ha(t, "status", path); strings.Contains(r.stdout, warning) || strings.Contains(r.stdout, "config.toml") {
		t.Errorf("after the upgrade:\n%s", r.stdout)
	}
	nothingLeft(t, path)
}

func newestWithKubelet(t *testing.T, settings map[string]any) string {
	return writeInventoryOf(t, lab.DefaultVersion, nil, func(d document) {
		own, _ := d.spec()["kubeadm"].(map[string]any)
		d.spec()["kubeadm"] = fields.Merge(map[string]any{"kubeletConfiguration": settings}, own)
	})
}

func droppedGate(t *testing.T) {
	path := newestWithKubelet(t, map[string]any{"featureGates": map[string]any{"NodeSwap": true}})
	unchanged(t, "a refused upgrade", func() { ha(t, "upgrade", "--yes", path).want(t, 3, `has no feature gate "NodeSwap"`) })
}

func upgradeToNewest(t *testing.T) {
	what := "upgrade to " + lab.DefaultVersion
	path := writeInventoryOf(t, lab.DefaultVersion, nil, nil)
	crew := startCrew(t, kubeconfigOf(t, path))
	through(t, path, what, nil, "upgrade", "--yes", path)
	crew.end(t, what)
	wantRelease(t, lab.DefaultVersion, masters, "w-1")
	nothingLeft(t, path)
}

// installNewest sets a field of the kubelet that only the newest minor has.
func installNewest(t *testing.T) {
	recreate(t, baseHosts...)
	path := newestWithKubelet(t, map[string]any{"clientCertificateKeyAlgorithm": "ECDSA-P384"})
	installWith(t, path)
	wantRelease(t, lab.DefaultVersion, masters, "w-1")
	shell(t, "w-1", "grep -x 'clientCertificateKeyAlgorithm: ECDSA-P384' /var/lib/kubelet/config.yaml")
	awaitFaultless(t, path, time.Minute)
	nothingLeft(t, path)
}
