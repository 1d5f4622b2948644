package scenario

import (
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// WithEtcd37 returns c at the first Kubernetes minor with etcd 3.7, and writes its bundle to
// dir. step is the tag of the bundle's intermediate etcd, or "" for none.
func WithEtcd37(t testing.TB, c *inventory.Cluster, dir, step string) *inventory.Cluster {
	t.Helper()
	var images []bundle.Item
	if step != "" {
		images = append(images, MastersImage("registry.k8s.io/etcd:"+step)) // first, to catch code that takes any etcd image
		images[0].Purpose = bundle.PurposeEtcdStep
	}
	const version = "v1.37.3"
	return WithBundle(t, c, filepath.Join(dir, "newer"+step+".tar"), version, append(images, MastersImage("registry.k8s.io/etcd:"+sim.EtcdOf(version)+"-0"))...)
}

// WithOldEtcd returns c with a bundle that an earlier program has made, which has kubeadm's own etcd.
func WithOldEtcd(t testing.TB, c *inventory.Cluster, dir string) *inventory.Cluster {
	t.Helper()
	return WithBundle(t, c, filepath.Join(dir, "old-etcd.tar"), c.Spec.Kubernetes.Version, MastersImage("registry.k8s.io/etcd:"+sim.OldEtcd))
}

// WithBundle returns c at a release, and writes its bundle, which has the items of WriteBundleFor.
func WithBundle(t testing.TB, c *inventory.Cluster, file, version string, items ...bundle.Item) *inventory.Cluster {
	t.Helper()
	with := *c
	with.Spec.Kubernetes.Version, with.Spec.Software.Bundle = version, filepath.Base(file)
	WriteBundleFor(t, file, version, map[string]string{"": wantedPackage}, items...)
	return &with
}

// InstalledWithOldEtcd is InstalledState for the inventory of WithOldEtcd.
func InstalledWithOldEtcd(t *testing.T, c *inventory.Cluster) *sim.State {
	t.Helper()
	return stateOnce(t, sim.OldEtcd, []*inventory.Cluster{c}, func() *sim.State {
		dir := BaseDirs(t)[0]
		old := WithOldEtcd(t, c, dir)
		return BuildState(t, c, func(t *testing.T, w *sim.World) { MustApply(t, w, old, dir) })
	})
}

// MastersImage is an image for WriteBundleFor that only the masters get.
func MastersImage(ref string) bundle.Item {
	return bundle.Item{
		Path: "images/" + strings.ReplaceAll(path.Base(ref), ":", "-") + ".tar", Kind: bundle.KindImage,
		Roles: []inventory.Role{inventory.RoleControlPlane}, Mode: 0o644, Images: []string{ref},
	}
}
