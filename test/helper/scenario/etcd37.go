package scenario

import (
	"path/filepath"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// WithEtcd37 returns c at the first Kubernetes minor with etcd 3.7, and writes its bundle to
// dir. step is the tag of the bundle's intermediate etcd, or "" for none.
func WithEtcd37(t testing.TB, c *inventory.Cluster, dir, step string) *inventory.Cluster {
	t.Helper()
	const version = "v1.37.3"
	var images []bundle.Item
	add := func(tag, purpose string) {
		images = append(images, bundle.Item{
			Path: "images/etcd-" + tag + ".tar", Kind: bundle.KindImage, Roles: []inventory.Role{inventory.RoleControlPlane},
			Mode: 0o644, Images: []string{"registry.k8s.io/etcd:" + tag}, Purpose: purpose,
		})
	}
	if step != "" {
		add(step, bundle.PurposeEtcdStep) // first, to catch code that takes any etcd image
	}
	add(sim.EtcdOf(version)+"-0", "")
	newer := *c
	newer.Spec.Kubernetes.Version, newer.Spec.Software.Bundle = version, "newer"+step+".tar"
	WriteBundleFor(t, filepath.Join(dir, newer.Spec.Software.Bundle), version, map[string]string{"": wantedPackage}, images...)
	return &newer
}
