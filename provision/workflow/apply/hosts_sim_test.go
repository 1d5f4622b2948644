package apply_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestAProxyAndRegistriesComeAndGo(t *testing.T) {
	t.Parallel()
	dir := scenario.BaseDirs(t)[0]
	plain, behind := clusters.Prod(), clusters.Prod()
	behind.Spec.Proxy.HTTP = "proxy.example.com:3128"
	behind.Spec.Registries = []inventory.Registry{{Name: "docker.io", Mirror: "mirror.example.com"}}
	const ours, theirs = templates.RegistryConfigDir + "/docker.io/hosts.toml", templates.RegistryConfigDir + "/quay.io/hosts.toml"
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, plain)
		h := w.Host("w-1")
		h.Put(theirs, 0o644, "server = 'https://quay.io'")
		for _, c := range []*inventory.Cluster{plain, behind, plain} {
			scenario.MustApply(t, w, c, dir)
			for path, want := range map[string]bool{ours: c == behind, templates.ProxyPath: c == behind, theirs: true} {
				if _, there := h.Files[path]; there != want {
					t.Errorf("%s is there: %t, want %t", path, there, want)
				}
			}
			if changed, err := scenario.ApplyChanges(t.Context(), w, c, dir); err != nil || len(changed) > 0 {
				t.Errorf("one more apply changed %q: %v", changed, err)
			}
		}
	})
}

func TestAnEarlierPodNetworkIsMovedAside(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		h := w.Host("w-1")
		h.Put("/etc/cni/net.d/05-cilium.conflist", 0o644, "{}")
		h.Put("/etc/cni/net.d/87-podman.conflist", 0o644, "{}")
		scenario.MustApply(t, w, c, dir)
		if !slices.Equal(h.Aside, []string{"/etc/cni/net.d/05-cilium.conflist"}) {
			t.Errorf("moved aside: %q", h.Aside)
		}
		c.Spec.Network.CNI.Port = 8473
		if _, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, nil); !strings.Contains(fmt.Sprint(err), "uses UDP port 8472") {
			t.Errorf("another port for a running cluster: %v", err)
		}
	})
}

func TestEachHostGetsTheSoftwareOfItsArchitecture(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	c.Spec.Software.Bundle = withArm64(t, filepath.Join(dir, c.Spec.Software.Bundle), "arm64")
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Host("cp-2").Machine = "aarch64"
		scenario.MustApply(t, w, c, dir)
		for _, name := range []string{"cp-1", "cp-2", "w-1"} {
			if arm := bytes.HasSuffix(w.Host(name).Files["/usr/local/bin/containerd"].Content, []byte("arm64")); arm != (name == "cp-2") {
				t.Errorf("%s has the program for arm64: %t", name, arm)
			}
		}
	})
}

func TestAPlanCoversTheSoftwareOfEveryArchitecture(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	one := filepath.Join(dir, c.Spec.Software.Bundle)
	c.Spec.Software.Bundle = withArm64(t, one, "first")
	other := withArm64(t, one, "other") // of the same size
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		w.Host("w-1").Machine = "aarch64"
		approved, err := scenario.PlanOf(t.Context(), t, w, c, dir)
		if err == nil {
			err = os.Rename(other, c.Spec.Software.Bundle)
		}
		if err != nil {
			t.Fatal(err)
		}
		now, err := scenario.PlanOf(t.Context(), t, w, c, dir)
		if stale := approved.CheckUnchanged(now); err != nil || !strings.Contains(fmt.Sprint(stale), "the bundle for the architecture arm64 has changed") {
			t.Errorf("with another containerd for arm64: %v, %v", stale, err)
		}
	})
}

// withArm64 returns a bundle for two architectures. They differ in containerd, which ends in mark for arm64.
func withArm64(t *testing.T, file, mark string) string {
	one, err := bundle.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer one.Close()
	m := one.Manifest()
	m.APIVersion, m.Arch = bundle.APIVersionWithOrigins, "amd64,arm64"
	var sources []bundle.Source
	for _, arch := range m.Architectures() {
		for _, item := range m.Items {
			content, _ := io.ReadAll(one.Reader(item))
			if item.Dest == "/usr/local/bin/containerd" && arch == "arm64" {
				content = append(content, mark...)
			}
			item.Arch, item.Path, item.SHA256, item.Size = arch, arch+"/"+item.Path, "", 0
			sources = append(sources, bundle.Source{Item: item, Open: func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(content)), nil }})
		}
	}
	both := filepath.Join(t.TempDir(), "both.tar")
	if _, err := bundle.Create(t.Context(), both, m, sources); err != nil {
		t.Fatal(err)
	}
	return both
}
