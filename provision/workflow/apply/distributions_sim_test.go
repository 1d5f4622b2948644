package apply_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// setDistributions gives the named hosts Debian 13 and the others Debian 12.
func setDistributions(w *sim.World, c *inventory.Cluster, newer ...string) {
	for _, ih := range c.Spec.Hosts {
		release := "ID=debian\nVERSION_ID=\"12\"\n"
		for _, name := range newer {
			if ih.Name == name {
				release = "ID=debian\nVERSION_ID=\"13\"\n"
			}
		}
		w.Host(ih.Name).Put("/etc/os-release", 0o644, release)
	}
}

// packagesOn are the versions of one package by host.
func packagesOn(w *sim.World, c *inventory.Cluster) map[string]string {
	on := map[string]string{}
	for _, ih := range c.Spec.Hosts {
		name := "runc"
		if ih.Role == inventory.RoleLoadBalancer {
			name = "haproxy"
		}
		on[ih.Name] = w.Host(ih.Name).PackageVersions[name]
	}
	return on
}

// TestEachHostGetsItsOwnDistributionsPackages makes a mixed cluster and upgrades it.
func TestEachHostGetsItsOwnDistributionsPackages(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	scenario.WriteBundleFor(t, filepath.Join(dirs[0], "older.tar"), clusters.OlderVersion, map[string]string{"debian 12": "1.12", "debian 13": "1.13"})
	scenario.WriteBundleFor(t, filepath.Join(dirs[0], "bundle.tar"), clusters.WantedVersion, map[string]string{"debian 12": "2.12", "debian 13": "2.13"})
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		setDistributions(w, c, "lb-2", "cp-3", "w-1")
		if _, err := scenario.ApplyAll(t.Context(), w, scenario.AtOlderVersion(c), dirs[0], nil, nil); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(map[string]string{"lb-1": "1.12", "lb-2": "1.13", "cp-1": "1.12", "cp-2": "1.12", "cp-3": "1.13", "w-1": "1.13"}, packagesOn(w, c)); diff != "" {
			t.Errorf("apply: %s", diff)
		}
		if _, err := scenario.UpgradeAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(map[string]string{"lb-1": "2.12", "lb-2": "2.13", "cp-1": "2.12", "cp-2": "2.12", "cp-3": "2.13", "w-1": "2.13"}, packagesOn(w, c)); diff != "" {
			t.Errorf("upgrade: %s", diff)
		}
	})
}

func TestAHostOfAnotherDistributionIsRefused(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	scenario.WriteBundleFor(t, filepath.Join(dirs[0], "bundle.tar"), clusters.WantedVersion, map[string]string{"debian 12": "1"})
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		setDistributions(w, c, "cp-3")
		before := w.Snapshot(nil)
		_, err := scenario.ApplyAll(t.Context(), w, c, dirs[0], nil, nil)
		if err == nil || !strings.Contains(err.Error(), "debian 12") {
			t.Errorf("error = %v", err)
		}
		if diff := cmp.Diff(before, w.Snapshot(nil)); diff != "" {
			t.Errorf("refused, and yet hosts were changed:\n%s", diff)
		}
	})
}

// TestAWorkerIsNotGivenTheFirstMastersResolver: it may have no systemd-resolved.
func TestAWorkerIsNotGivenTheFirstMastersResolver(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	masters := *c
	masters.Spec.Hosts = c.Spec.Hosts[:len(c.Spec.Hosts)-1]
	for _, row := range []struct{ given, want any }{
		{nil, "maxPods: 110\n"},
		{"/run/systemd/resolve/resolv.conf", "maxPods: 110\nresolvConf: /run/systemd/resolve/resolv.conf\n"},
	} {
		fakeclock.Run(t, func(t *testing.T) {
			w, whole := scenario.NewWorld(t, c), scenario.WithoutCA(c)
			if row.given != nil {
				whole.Spec.Kubeadm.KubeletConfiguration = map[string]any{"resolvConf": row.given}
			}
			masters.Spec.Kubeadm = whole.Spec.Kubeadm
			if _, err := scenario.ApplyAll(t.Context(), w, &masters, dirs[0], nil, nil); err != nil {
				t.Fatal(err)
			}
			w.API.Set("configmaps", "kube-system", "kubelet-config", corev1.ConfigMap{Data: map[string]string{"kubelet": "maxPods: 110\nresolvConf: /run/systemd/resolve/resolv.conf\n"}})
			if _, err := scenario.ApplyAll(t.Context(), w, whole, dirs[0], nil, nil); err != nil {
				t.Fatal(err)
			}
			if data, _ := w.API.Get("configmaps", "kube-system", "kubelet-config")["data"].(kubeapi.Object); data["kubelet"] != row.want {
				t.Errorf("the inventory gives %v: all kubelets have %q, want %q", row.given, data["kubelet"], row.want)
			}
		})
	}
}
