//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/fields"
	"github.com/ha-install/ha-install/test/lab"
)

// etcdStepOnDemand wants the intermediate etcd downloaded only by the upgrade that passes through it.
func etcdStepOnDemand(t *testing.T) {
	const step, oldTag = "or a later patch", "3.6.8-0"
	from, to := inventory.TestedVersions[1], inventory.TestedVersions[2] // the last minor with etcd 3.6, and the next
	recreate(t, baseHosts...)
	asNewOperator(t, "http://"+lab.MirrorAddress)
	ha(t, "plan", writeInventoryOf(t, to, nil, withoutSoftware)).want(t, 2)
	path := writeInventoryOf(t, from, nil, withoutSoftware)
	ha(t, "apply", path).want(t, 0)
	// Only an earlier program installs an etcd that needs the step. Ours stands in for it, under its tag.
	onEach(t, masters, "ctr -n k8s.io images tag "+imagesOf(t, from)["etcd"]+" registry.k8s.io/etcd:"+oldTag)
	ha(t, "upgrade", "--yes", writeInventoryOf(t, from, nil, func(d document) {
		withoutSoftware(d)
		own, _ := d.spec()["kubeadm"].(map[string]any)
		etcd := map[string]any{"etcd": map[string]any{"local": map[string]any{"imageTag": oldTag}}}
		d.spec()["kubeadm"] = fields.Merge(map[string]any{"clusterConfiguration": etcd}, own)
	})).want(t, 0)
	path = writeInventoryOf(t, to, nil, withoutSoftware)
	if r := ha(t, "software", "cache"); strings.Contains(r.stdout, step) || !strings.Contains(r.stdout, "kubelet "+to) {
		t.Errorf("before the upgrade, the cache holds:\n%s", r.stdout)
	}
	wantPrinted(t, ha(t, "upgrade", "--plan", path), 2, "etcd-step")
	ha(t, "upgrade", "--yes", path).want(t, 0)
	wantRelease(t, to, masters, "w-1")
	if r := ha(t, "software", "cache"); !strings.Contains(r.stdout, step) {
		t.Errorf("after the upgrade, the cache holds:\n%s", r.stdout)
	}
}
