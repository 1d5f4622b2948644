package apply_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestARunningClusterGetsTheSettingsForItsLinks(t *testing.T) {
	t.Parallel()
	const unmanaged, offload = "/etc/NetworkManager/conf.d/zz-ha-install.conf", "/etc/udev/rules.d/90-ha-install.rules"
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	start := scenario.InstalledState(t, c, c)
	fakeclock.Run(t, func(t *testing.T) {
		w := start.World(t, c)
		where := func(path string) (hosts []string) {
			for _, ih := range c.Spec.Hosts {
				if _, there := w.Host(ih.Name).Files[path]; there {
					hosts = append(hosts, ih.Name)
				}
			}
			slices.Sort(hosts)
			return hosts
		}
		for _, name := range []string{"lb-1", "cp-2", "w-1"} { // on w-1, NetworkManager is only installed
			w.Host(name).Put("/etc/NetworkManager/conf.d/theirs.conf", 0o644, "")
		}
		w.Host("cp-2").Units["NetworkManager.service"] = &sim.Unit{Active: true}
		w.Host("w-1").Put("/sys/bus/pci/drivers/vmxnet3/bind", 0o200, "")
		w.Host("w-1").Units["systemd-udevd.service"] = &sim.Unit{Active: true}

		if tally, err := scenario.UpgradeAll(t.Context(), w, scenario.WithoutCA(c), dir, nil); err != nil || tally.Changed > 0 {
			t.Errorf("an upgrade to the same version changed %d: %v", tally.Changed, err)
		}
		changed, err := scenario.ApplyChanges(t.Context(), w, c, dir)
		if want := []string{"cp-2: configure", "w-1: configure"}; err != nil || !slices.Equal(changed, want) {
			t.Errorf("changed %q, want %q: %v", changed, want, err)
		}
		for _, call := range w.Trace() {
			if strings.Contains(call.Name, "restart") && !strings.Contains(call.Name, "systemd-modules-load") {
				t.Errorf("%s: %s", call.Host, call.Name)
			}
		}
		if !slices.Equal(where(unmanaged), []string{"cp-2", "w-1"}) || !slices.Equal(where(offload), []string{"w-1"}) {
			t.Errorf("NetworkManager's file is on %q, udev's on %q", where(unmanaged), where(offload))
		}
		if !strings.Contains(w.Host("cp-2").Units["NetworkManager.service"].Runs, unmanaged) || !strings.Contains(w.Host("w-1").Units["systemd-udevd.service"].Runs, offload) {
			t.Error("a daemon has not read its file")
		}
		if changed, err := scenario.ApplyChanges(t.Context(), w, c, dir); err != nil || len(changed) > 0 {
			t.Errorf("a second apply changed %q: %v", changed, err)
		}

		w.MayLoseQuorum = true
		if err := scenario.ResetAll(t.Context(), w, c, nil); err != nil {
			t.Fatal(err)
		}
		if left := append(where(unmanaged), where(offload)...); len(left) > 0 {
			t.Errorf("reset left files on %q", left)
		}
	})
}

func TestTheRouterIDIsCheckedOncePerlIsInstalled(t *testing.T) {
	t.Parallel()
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	// A stranger at 198.51.100.99 announces our router ID, in version 3 of VRRP.
	advert := []byte{0x45, 0, 0, 28, 0, 0, 0, 0, 255, 112, 0, 0, 198, 51, 100, 99, 224, 0, 0, 18, 0x31, byte(c.Spec.LoadBalancer.VirtualRouterID), 100, 0, 0, 100, 0, 0}
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		for _, ih := range c.Balancers() {
			h := w.Host(ih.Name)
			h.Put("/etc/dnf/dnf.conf", 0o644, "")
			h.Minimal, h.VRRPPackets = true, [][]byte{advert}
		}
		for run := range 2 { // the second finds the hosts marked
			_, err := scenario.ApplyAll(t.Context(), w, c, dir, nil, nil)
			if failed, is := errors.AsType[*preflight.Failure](err); !is || failed.Findings[0].Check != preflight.CheckVirtualRouterID {
				t.Fatalf("run %d: %v", run, err)
			}
			if w.Host("lb-1").HoldsVIP() {
				t.Error("keepalived was started")
			}
		}
		for _, ih := range c.Balancers() {
			w.Host(ih.Name).VRRPPackets = nil
		}
		scenario.MustApply(t, w, c, dir)
	})
}

func TestTheKernelsExtraModulesAreInstalledAndChecked(t *testing.T) {
	t.Parallel()
	const kernel, extra = "6.12.0-55.12.1.el10_0.x86_64", "kernel-modules-extra-6.12.0-55.12.1.el10_0.x86_64"
	c, dir := clusters.Prod(), scenario.BaseDirs(t)[0]
	fakeclock.Run(t, func(t *testing.T) {
		w := scenario.NewWorld(t, c)
		h := w.Host("w-1")
		h.Kernel = kernel
		h.Put("/etc/dnf/dnf.conf", 0o644, "")
		h.Put(sim.AptSources, 0o644, "conntrack iptables ethtool socat mount kmod procps "+extra)
		ctx := w.Begin(t.Context(), nil)
		k, err := node.Open(ctx, session.Connect(ctx, c, dir, w.Dial))
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		if err := k.Survey(ctx); err != nil {
			t.Fatal(err)
		}
		k.Cluster.Spec.Software.Source = inventory.SourceUpstream
		worker, _ := c.HostByName("w-1")
		again := node.PreflightAgain(k)[0].Phases[0].Gate[0]
		if err := node.Preflight(k, preflight.Options{Balancers: true}).Gate[0].Run(ctx); err != nil {
			t.Fatal(err)
		}
		if err := node.InstallSoftware(k, worker).Do(ctx); err != nil || h.Packages[extra] != "installed" {
			t.Fatalf("%v; the packages are %v", err, h.Packages)
		}
		if err := again.Run(ctx); err != nil {
			t.Errorf("with the modules: %v", err)
		}
		h.Kernel = "6.12.0-1.custom"
		if err := again.Run(ctx); err == nil || !strings.Contains(err.Error(), "br_netfilter") {
			t.Errorf("if the package did not help: %v", err)
		}
	})
}
