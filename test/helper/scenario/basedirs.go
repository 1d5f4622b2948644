package scenario

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/test/helper/casets"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

// BaseDirs returns two base directories that differ only in their CA set. The cluster's set
// then shows which run supplied it.
func BaseDirs(t testing.TB) [2]string {
	t.Helper()
	sets, err := casets.Pair()
	if err != nil {
		t.Fatal(err)
	}
	var dirs [2]string
	for i := range dirs {
		dirs[i] = t.TempDir()
		writeBundle(t, filepath.Join(dirs[i], "bundle.tar"), clusters.WantedVersion)
		writeBundle(t, filepath.Join(dirs[i], "older.tar"), clusters.OlderVersion)
		for _, f := range sets[i].Files() {
			at := filepath.Join(dirs[i], "pki", strings.TrimPrefix(f.Path, kubehost.PKIDir))
			if err := os.MkdirAll(filepath.Dir(at), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(at, f.Content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	return dirs
}

var nodeRoles = []inventory.Role{inventory.RoleControlPlane, inventory.RoleWorker}

const wantedPackage = "1" // version of every package in the bundle of WantedVersion

// writeBundle writes a minimal bundle with items of every kind.
func writeBundle(t testing.TB, file, version string) {
	t.Helper()
	packages := wantedPackage
	if version == clusters.OlderVersion {
		packages = "0"
	}
	WriteBundleFor(t, file, version, map[string]string{"": packages})
}

// WriteBundleFor writes a minimal bundle. distributions maps each distribution to its package
// version. images, which may also be charts or packages, are added to the usual ones.
func WriteBundleFor(t testing.TB, file, version string, distributions map[string]string, images ...bundle.Item) {
	t.Helper()
	var sources []bundle.Source
	add := func(item bundle.Item, content string) {
		item.Version = cmp.Or(item.Version, "1")
		sources = append(sources, bundle.Source{Item: item, Open: func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(content)), nil }})
	}
	for _, name := range []string{"kubeadm", "kubelet", "containerd"} {
		item := bundle.Item{Path: "binary/" + name, Kind: bundle.KindBinary, Roles: nodeRoles, Mode: 0o755, Dest: "/usr/local/bin/" + name}
		content := "the program " + name + " " + version
		if i := slices.IndexFunc(images, func(given bundle.Item) bool { return given.Path == item.Path }); i >= 0 { // only its version counts
			item.Version, content = images[i].Version, "the program "+name+" "+images[i].Version
			images = slices.Delete(slices.Clone(images), i, i+1)
		}
		add(item, content)
	}
	for i, name := range []string{"pause", "echo", "kube-router"} {
		ref, digest := "registry.k8s.io/"+name+":1", fmt.Sprintf("sha256:%064d", i+1)
		item := bundle.Item{Path: "images/" + name + ".tar", Kind: bundle.KindImage, Roles: nodeRoles, Mode: 0o644, Images: []string{ref}, Digests: map[string]string{ref: digest}}
		if name == "echo" {
			item.Purpose = bundle.PurposeProbe
		}
		add(item, "image "+ref+" "+digest)
	}
	for _, item := range images {
		if item.Kind == bundle.KindAddon {
			add(item, ciliumChart(t, item.Version))
			continue
		}
		if item.Kind == bundle.KindPackage {
			add(item, "deb "+item.Package.Name+" "+item.Package.Version)
			continue
		}
		add(item, fmt.Sprintf("image %s sha256:%064d", item.Images[0], 0))
	}
	for _, p := range []struct {
		name  string
		roles []inventory.Role
	}{{"runc", nodeRoles}, {"iptables", nodeRoles}, {"haproxy", []inventory.Role{inventory.RoleLoadBalancer}}, {"keepalived", []inventory.Role{inventory.RoleLoadBalancer}}} {
		for _, of := range slices.Sorted(maps.Keys(distributions)) {
			v := distributions[of]
			add(bundle.Item{Path: path.Join("packages", strings.ReplaceAll(of, " ", "-"), p.name+".deb"), Kind: bundle.KindPackage, Roles: p.roles, Mode: 0o644,
				Package: &bundle.Package{Name: p.name, Version: v, Distribution: of}}, "deb "+p.name+" "+v)
		}
	}
	header := bundle.Manifest{KubernetesVersion: version, Arch: "amd64"}
	if _, err := bundle.Create(context.Background(), file, header, sources); err != nil {
		t.Fatal(err)
	}
}
