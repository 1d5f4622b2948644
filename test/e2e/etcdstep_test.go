//go:build e2e

package e2e

import (
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/test/lab"
)

// stopAfterEtcdStep lets an upgrade take every etcd to the intermediate version, and no further.
// The hooks of later runs then mark the masters' own turns.
func stopAfterEtcdStep(t *testing.T, after string) {
	program, called := hook(t, len(masters)+1, "exit 1")
	r := ha(t, "upgrade", "--yes", "--before-host", program, after)
	if names := namesIn(t, called); r.code == 0 || len(names) != len(masters)+1 {
		t.Fatalf("exit %d after %v\n%s", r.code, names, r.tail())
	}
	wantUntouched(t, after, afterEtcdStep(t))
}

// afterEtcdStep returns the older release's images, with the intermediate etcd.
func afterEtcdStep(t *testing.T) map[string]string {
	t.Helper()
	b, err := bundle.Open(theLab.Bundle(lab.DefaultVersion))
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	images := imagesOf(t, lab.OlderVersion)
	for _, item := range b.For(inventory.RoleControlPlane) {
		if item.Purpose == bundle.PurposeEtcdStep {
			images["etcd"] = item.Images[0]
		}
	}
	return images
}
