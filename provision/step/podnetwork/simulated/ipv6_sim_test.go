package simulated

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/restore"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func dualStack() *inventory.Cluster { return clusters.DualStack(clusters.Prod()) }

// onCluster runs f on a cluster that was installed from c. Its hosts have IPv6 addresses.
func onCluster(t *testing.T, c *inventory.Cluster, f func(t *testing.T, w *sim.World, dir string)) {
	t.Parallel()
	start, dir := scenario.InstalledState(t, c, dualStack()), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) { f(t, start.World(t, dualStack()), dir) })
}

func wantIn(t *testing.T, text any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(text), part) {
			t.Errorf("%q is not in %v", part, text)
		}
	}
}

func wantPinned(t *testing.T, w *sim.World) {
	t.Helper()
	for _, ih := range dualStack().Nodes() {
		wantIn(t, w.API.Get("nodes", "", ih.Name), "node-public-ipv6:"+ih.IPv6Address)
	}
}

func problemsOf(ctx context.Context, w *sim.World) []string {
	ctx = w.Begin(ctx, nil)
	s := session.ConnectAsync(ctx, dualStack(), "", w.Dial)
	defer func() { _ = s.Close() }()
	return status.Collect(ctx, s).Problems
}

func TestDualStackInstall(t *testing.T) {
	onCluster(t, dualStack(), func(t *testing.T, w *sim.World, dir string) {
		wantPinned(t, w)
		worker := clusters.Host(dualStack(), "w-1")
		wantIn(t, w.Host("w-1").Units["kubelet.service"].Flags, "--node-ip="+worker.InternalAddress+","+worker.IPv6Address)
		wantIn(t, string(w.Host("w-1").Files["/etc/sysctl.d/90-ha-install.conf"].Content), "eth0/accept_ra = 2\nnet.ipv6.conf.all.forwarding = 1")
		wantIn(t, w.API.Get("configmaps", "kube-system", "kubeadm-config"), "podSubnet: 10.244.0.0/16,2001:db8:1::/56", "serviceSubnet: 10.96.0.0/12,2001:db8:2::/112")
		wantIn(t, w.API.Get("configmaps", "kube-flannel", "kube-flannel"), `"IPv6Network": "2001:db8:1::/56"`)
		firewall, err := netpolicy.Objects(dualStack(), "image")
		if err != nil {
			t.Fatal(err)
		}
		wantIn(t, firewall[len(firewall)-1], "--enable-ipv6=true", "range=10.96.0.0/12,2001:db8:2::/112")
		if changed, err := scenario.ApplyChanges(t.Context(), w, dualStack(), dir); err != nil || len(changed) > 0 {
			t.Errorf("one more apply changed %q: %v", changed, err)
		}
		if got := problemsOf(t.Context(), w); len(got) > 0 {
			t.Errorf("status: %q", got)
		}
		w.IPv6Cut = "w-1"
		if got := problemsOf(t.Context(), w); !slices.Contains(got, "cp-1: does not reach the pods on w-1 over IPv6") {
			t.Errorf("status: %q", got)
		}
	})
}

func TestARestoredNodeGetsItsIPv6AddressBack(t *testing.T) {
	onCluster(t, dualStack(), func(t *testing.T, w *sim.World, dir string) {
		w.API.Remove("nodes", "", "w-1")
		made, err := scenario.BackUp(t.Context(), w, dualStack(), scenario.BackupsIn(w), nil, nil)
		if err == nil {
			_, err = scenario.RestoreAll(t.Context(), w, dualStack(), dir, restore.Options{From: made.Path, Backup: scenario.BackupsIn(w)}, nil, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		wantPinned(t, w)
	})
}

func TestDualStackUpgrade(t *testing.T) {
	onCluster(t, scenario.AtOlderVersion(dualStack()), func(t *testing.T, w *sim.World, dir string) {
		scenario.MustUpgrade(t, w, scenario.WithoutCA(dualStack()), dir)
		if wrong := append(scenario.NotUpgraded(w, dualStack()), problemsOf(t.Context(), w)...); len(wrong) > 0 {
			t.Errorf("%q", wrong)
		}
		wantIn(t, w.Host("w-1").Units["kubelet.service"].Flags, ","+clusters.Host(dualStack(), "w-1").IPv6Address)
	})
}

func TestDualStackRecovery(t *testing.T) {
	t.Parallel()
	c, dir := dualStack(), scenario.BaseDirs(t)[0]
	start := scenario.StateAfterLoss(t, c, c, dir, func(w *sim.World) { scenario.LoseMasters(w, "cp-2", "cp-3") })
	fakeclock.Run(t, func(t *testing.T) {
		w := start.SlowWorld(t, c)
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dir, scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, nil, nil); err != nil {
			t.Fatal(err)
		}
		wantIn(t, w.API.Get("configmaps", "kube-system", "kubeadm-config"), "serviceSubnet: 10.96.0.0/12,2001:db8:2::/112")
	})
}

func TestARunningClusterKeepsItsFamilies(t *testing.T) {
	for text, change := range map[string][2]*inventory.Cluster{
		"the cluster has none, the inventory wants 2001:db8:1::/56": {clusters.Prod(), dualStack()},
		"the cluster has 2001:db8:1::/56, the inventory wants none": {dualStack(), clusters.Prod()},
	} {
		t.Run(text, func(t *testing.T) {
			onCluster(t, change[0], func(t *testing.T, w *sim.World, dir string) {
				_, planErr := scenario.PlanOf(t.Context(), t, w, change[1], dir)
				applied, applyErr := scenario.ApplyChanges(t.Context(), w, change[1], dir)
				upgraded, upgradeErr := scenario.UpgradeAll(t.Context(), w, change[1], dir, nil)
				for _, err := range []error{planErr, applyErr, upgradeErr} {
					wantIn(t, err, "spec.network.ipv6.podCIDR: "+text)
				}
				if len(applied)+upgraded.Changed > 0 {
					t.Errorf("apply changed %q, and upgrade %d steps", applied, upgraded.Changed)
				}
			})
		})
	}
}

func TestThePlanOfADualStackInstallIsWhatApplyDoes(t *testing.T) {
	t.Parallel()
	c, dir := dualStack(), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		plan := scenario.ComparePlan(t.Context(), t, "a dual-stack install", scenario.NewWorld(t, c), c, dir)
		wantIn(t, scenario.InState(plan, phase.ToChange), "flannel-ipv6")
	})
}

func TestOnlyIPv6(t *testing.T) {
	t.Parallel()
	c, dir := clusters.OnlyIPv6(clusters.Prod()), scenario.BaseDirs(t)[0]
	start := scenario.StateAfterLoss(t, c, c, dir, func(w *sim.World) { scenario.LoseMasters(w, "cp-2", "cp-3") })
	fakeclock.Run(t, func(t *testing.T) {
		w := start.SlowWorld(t, c)
		if _, err := scenario.RecoverAll(t.Context(), w, scenario.WithoutCA(c), dir, scenario.DialOnlyMasters(w, "cp-1"), scenario.OnlyCP1Survives, nil, nil); err != nil {
			t.Fatal(err)
		}
		wantIn(t, w.API.Get("configmaps", "kube-flannel", "kube-flannel"), `"EnableIPv4": false`)
		wantIn(t, string(w.Host("w-1").Files["/etc/sysctl.d/90-ha-install.conf"].Content), "net.ipv6.conf.all.forwarding = 1")
	})
	firewall, err := netpolicy.Objects(c, "image")
	if err != nil {
		t.Fatal(err)
	}
	wantIn(t, firewall[len(firewall)-1], "--enable-ipv6=true --enable-ipv4=false")
}
