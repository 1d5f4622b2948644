package upstream

import (
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/release"
	"github.com/ha-install/ha-install/templates"
)

func TestEveryTestedReleaseGetsAPinnedEtcdThatKeepsItsData(t *testing.T) {
	for _, kubernetes := range append([]string{"v1.33.0", "v1.34.0"}, inventory.TestedVersions...) {
		tag := templates.EtcdTag(kubernetes)
		v, err := release.ParseEtcd(tag)
		if _, loses := release.EtcdFix(v); err != nil || loses || !HasPin("registry.k8s.io/etcd:"+tag) {
			t.Errorf("%s gets the etcd %q: %v", kubernetes, tag, err)
		}
	}
}

func TestEtcdForTakesTheNewerOne(t *testing.T) {
	for _, row := range [][3]string{
		{"v1.35.12", "3.6.6-0", "3.6.18-0"},
		{"v1.38.0", "3.7.3-0", "3.7.5-0"},
		{"v1.38.9", "3.7.11-0", "3.7.11-0"},
		{"v1.99.0", "3.7.0-0", "3.7.0-0"},
	} {
		if got := EtcdFor(row[0], row[1]); got != row[2] {
			t.Errorf("%v: got %s", row, got)
		}
	}
}
