//go:build e2e

package e2e

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/ha-install/ha-install/templates/fields"
	"github.com/ha-install/ha-install/test/lab"
)

// nextMinorSuite tries the minor after the tested ones, as far as its source is published.
func nextMinorSuite() []part {
	return []part{
		{"a cluster of the last release", takeOverFromTheRelease},
		{"a dropped gate", droppedGate},
		{"upgrade", upgradeToNext},
		{"install", installNext},
	}
}

// takeOverFromTheRelease has running balancers take the name that HAProxy 3.3 needs for their frontend.
func takeOverFromTheRelease(t *testing.T) {
	released, err := theLab.Released(t.Context(), "5ae2ec2c", os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	recreate(t, baseHosts...)
	path := writeInventory(t, nil, nil)
	if out, err := exec.CommandContext(t.Context(), released, "apply", path).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	const hasOldName = "grep -x 'frontend kube-apiserver' /etc/haproxy/haproxy.cfg"
	onEach(t, baseHosts[:2], hasOldName)
	through(t, path, "the first apply of this program", nil, "apply", path)
	onEach(t, baseHosts[:2], "! "+hasOldName)
	awaitFaultless(t, path, time.Minute)
}

func nextWithKubelet(t *testing.T, settings map[string]any) string {
	return writeInventoryOf(t, lab.NextVersion, nil, func(d document) {
		own, _ := d.spec()["kubeadm"].(map[string]any)
		d.spec()["kubeadm"] = fields.Merge(map[string]any{"kubeletConfiguration": settings}, own)
	})
}

func droppedGate(t *testing.T) {
	path := nextWithKubelet(t, map[string]any{"featureGates": map[string]any{"NodeSwap": true}})
	unchanged(t, "a refused upgrade", func() { ha(t, "upgrade", "--yes", path).want(t, 3, `has no feature gate "NodeSwap"`) })
}

func upgradeToNext(t *testing.T) {
	const what = "upgrade to " + lab.NextSource
	path := writeInventoryOf(t, lab.NextVersion, nil, nil)
	crew := startCrew(t, kubeconfigOf(t, path))
	through(t, path, what, nil, "upgrade", "--yes", path)
	crew.end(t, what)
	wantRelease(t, lab.NextVersion, masters, "w-1")
	nothingLeft(t, path)
}

// installNext sets a field of the kubelet that is newer than our library.
func installNext(t *testing.T) {
	recreate(t, baseHosts...)
	path := nextWithKubelet(t, map[string]any{"clientCertificateKeyAlgorithm": "ECDSA-P384"})
	installWith(t, path)
	wantRelease(t, lab.NextVersion, masters, "w-1")
	shell(t, "w-1", "grep -x 'clientCertificateKeyAlgorithm: ECDSA-P384' /var/lib/kubelet/config.yaml")
	awaitFaultless(t, path, time.Minute)
	nothingLeft(t, path)
}
