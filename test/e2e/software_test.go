//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/test/lab"
)

// etcdStepOnDemand wants the intermediate etcd downloaded only by the upgrade that passes through it.
func etcdStepOnDemand(t *testing.T) {
	const step = "or a later patch"
	recreate(t, baseHosts...)
	asNewOperator(t, "http://"+lab.MirrorAddress)
	ha(t, "plan", writeInventory(t, nil, withoutSoftware)).want(t, 2)
	path := writeInventoryOf(t, lab.OlderVersion, nil, withoutSoftware)
	ha(t, "apply", path).want(t, 0)
	if r := ha(t, "software", "cache"); strings.Contains(r.stdout, step) || !strings.Contains(r.stdout, "kubelet "+lab.DefaultVersion) {
		t.Errorf("before the upgrade, the cache holds:\n%s", r.stdout)
	}
	r := ha(t, "upgrade", "--plan", "--to", lab.DefaultVersion, path)
	if r.want(t, 2); !strings.Contains(r.stdout, upstream.EtcdStepImage) {
		t.Errorf("the plan lacks the step:\n%s", r.stdout)
	}
	ha(t, "upgrade", "--yes", "--to", lab.DefaultVersion, path).want(t, 0)
	wantRelease(t, lab.DefaultVersion, masters, "w-1")
}
