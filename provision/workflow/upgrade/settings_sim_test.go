package upgrade_test

import (
	"bytes"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// withSettings returns the cluster with custom settings for everything that kubeadm configures.
func withSettings(c *inventory.Cluster) *inventory.Cluster {
	changed := *c
	changed.Spec.Kubeadm = inventory.Kubeadm{
		ClusterConfiguration:   map[string]any{"apiServer": map[string]any{"certSANs": []any{"api.example.com"}, "extraArgs": []any{map[string]any{"name": "max-requests-inflight", "value": "800"}}}},
		KubeletConfiguration:   map[string]any{"maxPods": 200},
		KubeProxyConfiguration: map[string]any{"mode": "nftables"},
	}
	return &changed
}

// withoutSettings says which nodes and ConfigMaps lack those of withSettings.
func withoutSettings(w *sim.World, c *inventory.Cluster) []string {
	var lack []string
	for _, ih := range c.Nodes() {
		h := w.Host(ih.Name)
		if text := string(h.Files[kubehost.KubeletConfig].Content); !strings.Contains(text, "maxPods: 200") {
			lack = append(lack, ih.Name+"'s kubelet has "+text)
		}
		if ih.Role != inventory.RoleControlPlane {
			continue
		}
		if text := string(h.Files[kubehost.ManifestDir+"/kube-apiserver.yaml"].Content); !strings.Contains(text, "--max-requests-inflight=800") {
			lack = append(lack, ih.Name+"'s API server is started as "+text)
		}
		if block, _ := pem.Decode(h.Files[upgrade.APIServerCertPath].Content); !bytes.Contains(block.Bytes, []byte("api.example.com")) {
			lack = append(lack, ih.Name+"'s certificate is not for api.example.com")
		}
	}
	for _, of := range []node.ComponentConfig{{ConfigMap: layout.KubeadmConfigMap, Key: layout.KubeadmConfigKey, Group: "max-requests-inflight"}, {ConfigMap: "kubelet-config", Key: "kubelet", Group: "maxPods: 200"}, {ConfigMap: "kube-proxy", Key: "config.conf", Group: "mode: nftables"}} {
		data, _ := w.API.Get("configmaps", "kube-system", of.ConfigMap)["data"].(kubeapi.Object)
		if text := fmt.Sprint(data[of.Key]); !strings.Contains(text, of.Group) {
			lack = append(lack, of.ConfigMap+" has "+text)
		}
	}
	return lack
}

// The nodes already have the target version.
func TestUpgradeAppliesSettings(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, changed := scenario.InstalledState(t, c, c), withSettings(c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		if tally, err := scenario.UpgradeAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil); err != nil || tally.Changed > 0 {
			t.Fatalf("an upgrade without changes changed %d, error %v", tally.Changed, err)
		}
		scenario.MustUpgrade(t, w, changed, dirs[0])
		if lack := withoutSettings(w, c); lack != nil {
			t.Errorf("%q", lack)
		}
		if tally, err := scenario.UpgradeAll(t.Context(), w, scenario.WithoutCA(changed), dirs[0], nil); err != nil || tally.Changed > 0 {
			t.Errorf("a second upgrade changed %d, error %v", tally.Changed, err)
		}
		scenario.MustUpgrade(t, w, c, dirs[0])
		if lack := withoutSettings(w, c); len(lack) != len(c.Nodes())+2*len(c.ControlPlanes())+3 {
			t.Errorf("after reverting, only these lost the settings: %q", lack)
		}
	})
}

// Settings from an earlier upgrade are not manual edits, even if only kube-proxy's change.
func TestUpgradeKnowsItsOwnSettings(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		for _, mode := range []string{"ipvs", "nftables", ""} {
			changed := *c
			changed.Spec.Kubeadm.KubeProxyConfiguration = map[string]any{"mode": mode}
			scenario.MustUpgrade(t, w, &changed, dirs[0])
			data, _ := w.API.Get("configmaps", "kube-system", "kube-proxy")["data"].(kubeapi.Object)
			if text := fmt.Sprint(data["config.conf"]); !strings.Contains(text, "mode: "+mode) && mode != "" {
				t.Errorf("want the mode %q in %s", mode, text)
			}
		}
	})
}

// The saved documents use an API version that kubeadm no longer reads.
func TestUpgradeIgnoresOldDocuments(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	before := *c
	before.Spec.Kubeadm.KubeletConfiguration = map[string]any{"maxPods": 150}
	start := scenario.InstalledState(t, &before, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		h := w.Host("cp-1")
		text := strings.ReplaceAll(string(h.Files[kubehost.InitConfig].Content), "kubeadm.k8s.io/v1beta4", "kubeadm.k8s.io/v1beta1")
		h.Put(kubehost.InitConfig, 0o600, text)
		if !strings.Contains(text, "v1beta1") {
			t.Fatalf("no version of kubeadm's API in\n%s", text)
		}
		scenario.MustUpgrade(t, w, withSettings(c), dirs[0])
	})
}

// A kubelet does not start if its settings contradict its checkpoints.
func TestInvalidatesCheckpoints(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name   string
		runs   string
		broken bool
		wants  map[string]any
		want   bool
	}{
		{"nothing", "maxPods: 110", false, map[string]any{"maxPods": 110}, false},
		{"another policy", "maxPods: 110", false, map[string]any{"cpuManagerPolicy": "static", "maxPods": 110}, true},
		{"no policy any more", "memoryManagerPolicy: Static", false, nil, true},
		{"a larger reservation without a static policy", "kubeReserved: {cpu: 100m}", false, map[string]any{"kubeReserved": map[string]any{"cpu": "200m"}}, false},
		{"a larger reservation with a static policy", "cpuManagerPolicy: static\nkubeReserved: {cpu: 100m}", false,
			map[string]any{"cpuManagerPolicy": "static", "kubeReserved": map[string]any{"cpu": "200m"}}, true},
		{"more pods", "cpuManagerPolicy: static\nmaxPods: 110", false, map[string]any{"cpuManagerPolicy": "static", "maxPods": 200}, false},
		{"interrupted with a static policy", "cpuManagerPolicy: static", true, map[string]any{"cpuManagerPolicy": "static"}, true},
		{"interrupted without a static policy", "maxPods: 110", true, map[string]any{"maxPods": 110}, false},
	}
	c := clusters.Prod()
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		for _, tt := range tests {
			changed := *scenario.WithoutCA(c)
			changed.Spec.Kubeadm.KubeletConfiguration = tt.wants
			h := w.Host("cp-1")
			h.Put(kubehost.KubeletConfig, 0o644, tt.runs)
			w.Begin(t.Context(), nil)
			u := &upgrade.Upgrade{Kit: &node.Kit{Session: &session.Session{Cluster: &changed}}}
			if got, err := upgrade.InvalidatesCheckpoints(u, t.Context(), h, tt.broken); err != nil || got != tt.want {
				t.Errorf("%s: %v, %v; want %v", tt.name, got, err, tt.want)
			}
		}
	})
}

// The cluster has values from an earlier inventory. An interrupted change must not be mistaken
// for an operator's edit.
func TestUpgradeOfSettingsStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	before, changed := withSettings(c), withSettings(c)
	before.Spec.Kubeadm.KubeletConfiguration = map[string]any{"maxPods": 150}
	before.Spec.Kubeadm.ClusterConfiguration = map[string]any{"apiServer": map[string]any{"extraArgs": []any{
		map[string]any{"name": "max-requests-inflight", "value": "500"}, map[string]any{"name": "event-ttl", "value": "2h"}}}}
	start := scenario.BuildState(t, c, func(t *testing.T, w *sim.World) {
		scenario.MustApply(t, w, c, dirs[0])
		scenario.MustUpgrade(t, w, before, dirs[0])
	})
	f := upgrading("upgrade that brings settings", changed, start, dirs)
	f.About = scenario.NotTheLock
	f.Wrong = func(w *sim.World) string {
		return strings.Join(append(scenario.NotUpgraded(w, changed), withoutSettings(w, changed)...), "; ")
	}
	f.Everywhere(t)
}

func TestFastFailoverReachesTheBalancersFirst(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start, fast := scenario.InstalledState(t, c, c), scenario.WithoutCA(c)
	fast.Spec.Failover = inventory.FailoverFast
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		tally, err := scenario.UpgradeAll(t.Context(), w, fast, dirs[0], nil)
		if tally.Changed > 0 || !strings.Contains(fmt.Sprint(err), "HAProxy is not configured for spec.failover: fast") {
			t.Fatalf("an upgrade before apply changed %d, error %v", tally.Changed, err)
		}
		for range 2 { // the second must recognise the new file as its own
			if _, err := scenario.ApplyAll(t.Context(), w, fast, dirs[0], nil, nil); err != nil {
				t.Fatal(err)
			}
		}
		for _, ih := range c.ControlPlanes() {
			if text := string(w.Host(ih.Name).Files[kubehost.ManifestDir+"/kube-apiserver.yaml"].Content); !strings.Contains(text, "--etcd-readycheck-timeout=500ms") {
				t.Errorf("%s's API server is started as %s", ih.Name, text)
			}
		}
	})
}
