package upgrade_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/flannel"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

const oldFlannel = "ghcr.io/flannel-io/flannel:v0.28.10"

// withSoftware returns the usual cluster with a bundle of those versions.
func withSoftware(t *testing.T, dir, kubernetes, etcd, containerd, flannelImage string) *inventory.Cluster {
	network := scenario.MastersImage(flannelImage)
	network.Roles = append(network.Roles, inventory.RoleWorker)
	return scenario.WithBundle(t, clusters.Prod(), filepath.Join(dir, kubernetes+"-"+etcd+".tar"), kubernetes,
		scenario.MastersImage("registry.k8s.io/etcd:"+etcd), network, bundle.Item{Path: "binary/containerd", Version: containerd})
}

func todays(t *testing.T, dir, kubernetes string) *inventory.Cluster {
	return withSoftware(t, dir, kubernetes, templates.EtcdTag(kubernetes), "v2.4.4", flannel.Image)
}

// wantSoftware checks every master's etcd, and whether containerd ignores drop-ins.
func wantSoftware(t *testing.T, w *sim.World, when, etcd string, noDropIns bool) {
	t.Helper()
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		if is := w.Host(name).EtcdVersion(); is+"-0" != etcd {
			t.Errorf("%s: %s runs etcd %s, want %s", when, name, is, etcd)
		}
	}
	for _, name := range []string{"cp-1", "w-1"} {
		if config := string(w.Host(name).Files[templates.ContainerdConfigPath].Content); strings.Contains(config, "imports = []\n") != noDropIns {
			t.Errorf("%s: containerd on %s has:\n%s", when, name, config)
		}
	}
}

func warningsOf(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) []string {
	ctx := w.Begin(t.Context(), nil)
	s := session.ConnectAsync(ctx, c, dir, w.Dial)
	defer func() { _ = s.Close() }()
	st := status.Collect(ctx, s)
	return slices.DeleteFunc(append(st.Warnings, st.Problems...), func(text string) bool {
		return !strings.Contains(text, "lose committed") && !strings.Contains(text, "containerd")
	})
}

// applySaying returns all that apply has said, and how many steps changed something.
func applySaying(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) (string, int) {
	t.Helper()
	var said strings.Builder
	tally, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dir, nil, func(e phase.Event) { fmt.Fprintln(&said, e) })
	if err != nil {
		t.Fatal(err)
	}
	return said.String(), tally.Changed
}

// The bundles are those that 6f389c4d made. It left the etcd of 1.36 to kubeadm, and named that of 1.37.
func TestOnlyAnUpgradeReplacesTheSoftwareOfAnEarlierProgram(t *testing.T) {
	t.Parallel()
	for kubernetes, oldEtcd := range map[string]string{"v1.36.3": sim.OldEtcd, "v1.37.3": "3.7.3-0"} {
		t.Run(kubernetes, func(t *testing.T) {
			t.Parallel()
			dir := scenario.BaseDirs(t)[0]
			old, newer := withSoftware(t, dir, kubernetes, oldEtcd, "v2.4.3", oldFlannel), todays(t, dir, kubernetes)
			start, backup := scenario.BackedUpCluster(t, old, dir)
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, old)
				w.Slow = true
				if is := fmt.Sprint(w.API.Get("daemonsets", flannel.Namespace, flannel.DaemonSet)); !strings.Contains(is, oldFlannel) {
					t.Errorf("flannel is not that of the bundle: %s", is)
				}
				if tally, err := scenario.UpgradeAll(t.Context(), w, scenario.WithoutCA(old), dir, nil); err != nil || tally.Changed > 0 {
					t.Errorf("an upgrade with the old bundle changed %d, error %v", tally.Changed, err)
				}
				if said, _ := applySaying(t, w, newer, dir); strings.Contains(said, "imageTag") {
					t.Errorf("apply reports drift:\n%s", said)
				}
				if _, err := scenario.RestoreAll(t.Context(), w, newer, dir, restore.Options{From: backup}, nil, nil); err != nil {
					t.Fatal(err)
				}
				wantSoftware(t, w, "after apply and restore", oldEtcd, false)
				want := "etcd " + strings.TrimSuffix(oldEtcd, "-0") + " on cp-1, cp-2, cp-3 can lose committed writes"
				if got := warningsOf(t, w, newer, dir); len(got) != 1 || !strings.HasPrefix(got[0], want) {
					t.Errorf("status says %q, want only %q", got, want)
				}

				w.MayLoseQuorum = false
				scenario.MustUpgrade(t, w, newer, dir)
				wantSoftware(t, w, "after the upgrade", templates.EtcdTag(kubernetes), true)
				wantSettled(t, w, newer, dir)
			})
		})
	}
}

func TestChangedSettingsBringNoNewerSoftware(t *testing.T) {
	t.Parallel()
	const kubernetes, oldEtcd = "v1.37.3", "3.7.3-0"
	dir := scenario.BaseDirs(t)[0]
	old, newer := withSoftware(t, dir, kubernetes, oldEtcd, "v2.4.3", oldFlannel), todays(t, dir, kubernetes)
	newer.Spec.Kubeadm.KubeletConfiguration = map[string]any{"maxPods": 150}
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, old)
		scenario.MustApply(t, w, old, dir)
		applySaying(t, w, newer, dir)
		if config := string(w.Host("cp-1").Files[kubehost.KubeletConfig].Content); !strings.Contains(config, "maxPods: 150") {
			t.Errorf("the kubelet of cp-1 has:\n%s", config)
		}
		wantSoftware(t, w, "after the rollout", oldEtcd, false)
		if said, changed := applySaying(t, w, newer, dir); changed > 0 {
			t.Errorf("another apply changed %d:\n%s", changed, said)
		}
	})
}

// wantSettled wants no warning about the software, and nothing left for apply or upgrade.
func wantSettled(t *testing.T, w *sim.World, c *inventory.Cluster, dir string) {
	t.Helper()
	if got := warningsOf(t, w, c, dir); len(got) > 0 {
		t.Errorf("status says %q", got)
	}
	if said, changed := applySaying(t, w, c, dir); changed > 0 || strings.Contains(said, "imageTag") {
		t.Errorf("apply changed %d:\n%s", changed, said)
	}
	if tally, err := scenario.UpgradeAll(t.Context(), w, scenario.WithoutCA(c), dir, nil); err != nil || tally.Changed > 0 {
		t.Errorf("another upgrade changed %d, error %v", tally.Changed, err)
	}
}

func TestTheNewestReleaseIsInstalled(t *testing.T) {
	t.Parallel()
	dir, newest := scenario.BaseDirs(t)[0], inventory.TestedVersions[len(inventory.TestedVersions)-1]
	c := todays(t, dir, newest)
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		scenario.MustApply(t, w, c, dir)
		wantSoftware(t, w, "after the install", templates.EtcdTag(newest), true)
		wantSettled(t, w, c, dir)
	})
}

func TestTheOldestTestedReleaseReachesTheNewest(t *testing.T) {
	t.Parallel()
	dir, releases := scenario.BaseDirs(t)[0], inventory.TestedVersions
	old, newest := withSoftware(t, dir, releases[0], sim.OldEtcd, "v2.4.3", oldFlannel), todays(t, dir, releases[len(releases)-1])
	var via []string
	for _, release := range releases[1 : len(releases)-1] {
		via = append(via, filepath.Join(dir, todays(t, dir, release).Spec.Software.Bundle))
	}
	start := scenario.BuildState(t, old, func(t *testing.T, w *sim.World) { scenario.MustApply(t, w, old, dir) })
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, newest)
		err := scenario.UpgradeWith(t.Context(), w, scenario.WithoutCA(newest), dir, upgrade.Options{Via: via, Backup: scenario.BackupsIn(w)})
		if bad := append(w.Violations(), scenario.NotUpgraded(w, newest)...); err != nil || len(bad) > 0 {
			t.Fatal(err, bad)
		}
		wantSoftware(t, w, "after the upgrade", templates.EtcdTag(newest.Spec.Kubernetes.Version), true)
		wantSettled(t, w, newest, dir)
	})
}
