package preflight

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/preflight/linkprobe"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/software/distribution"
)

func TestUsedHosts(t *testing.T) {
	const ours = "journal=eyJjbHVzdGVyIjoicHJvZCJ9" // {"cluster":"prod"}
	for _, row := range []struct {
		facts    string
		check    func(checkedHost) []verdict
		severity Severity
		says     string
	}{
		{"swap_at_boot=/swap.img in /etc/fstab", decideSwap, Error, "remove it from /etc/fstab"},
		{"swap_at_boot=dev-zram0.swap", decideSwap, Error, "systemctl mask 'dev-zram0.swap'"},
		{"swap_at_boot=dev-zram0.swap|" + ours, decideSwap, Warning, "after a reboot"},
		{"setting=/etc/sysctl.conf net.ipv4.ip_forward 0", decideSysctlFiles, Error, "/etc/sysctl.conf sets"},
		{"setting=/etc/sysctl.d/99-cis.conf net.ipv4.ip_forward 0", decideSysctlFiles, Error, "99-cis.conf"},
		{"setting=/etc/sysctl.d/60-cis.conf net.ipv4.ip_forward 0", decideSysctlFiles, OK, ""},
		{"setting=/etc/sysctl.conf net.ipv4.ip_forward 1", decideSysctlFiles, OK, ""},
		{"unknown_setting=/etc/sysctl.conf vm.typo 1", decideSysctlFiles, Warning, "vm.typo"},
		{"cni=/etc/cni/net.d/05-cilium.conflist", decideLeftovers, Warning, "moves it aside"},
		{"cni=/etc/cni/net.d/87-podman.conflist", decideLeftovers, OK, ""},
		{"mac=cilium_host 02|pod_rules=cali", decideLeftovers, Warning, "cilium_host, iptables chains named cali*"},
		{"mac=cni0 02|" + ours, decideLeftovers, OK, ""},
		{"container_id=a|container_id=b", decideRuntime, Warning, "Docker runs 2 containers"},
		{"file=/var/lib/rancher/k3s/server|file=/var/lib/rancher/k3s/agent", decideForeignFiles, Error, "k3s-uninstall.sh"},
		{"file=/var/snap/microk8s/current", decideForeignFiles, Error, "snap remove microk8s"},
		{"os=ID=rocky|modules_known=1|module=overlay", decideModules, Error, "kernel-modules-extra-$(uname -r)"},
		{"modules_known=1|module=overlay|module=br_netfilter|module=vxlan", decideModules, Error, "modules behind iptables are missinginstall the kernel's full module package"},
		{"os=ID=almalinux|selinux=1", decideSELinux, OK, ""},
		{"os=ID=rhel|tool=dnf|tool=sh|tool=sha256sum|tool=stat|tool=env|tool=systemd-run|tool=systemctl|tool=mount|tool=cp", decideTools, OK, ""},
	} {
		s := workerSaying(t, strings.Split(row.facts, "|")...)
		s.opt.Packages = true
		v := append(row.check(s), verdict{Severity: OK})[0]
		if v.Severity != row.severity || !strings.Contains(v.Seen+v.Fix, row.says) {
			t.Errorf("%s: %+v, want %s with %q", row.facts, v, row.severity, row.says)
		}
	}
}

func TestANewAddressIsNamedUnlessTheHostIsBeingReplaced(t *testing.T) {
	c := testCluster()
	h := hostNamed(c, "cp-3")
	s := checkedHost{c, &Options{}, h, healthy(h)}
	s.facts.Journal, s.facts.NodeIP = "lab", netip.MustParseAddr("10.0.0.99")
	if v := decideInternalAddress(s)[0]; v.Severity != Error || !strings.Contains(v.Fix, "ha-install migrate addresses INVENTORY") {
		t.Errorf("%+v", v)
	}
	s.opt.Replaced = []string{"cp-3"}
	if v := decideInternalAddress(s)[0]; v.Severity != OK {
		t.Errorf("%+v", v)
	}
}

func checkedHosts(c *inventory.Cluster, change func(*hostfacts.Facts)) (all []checkedHost) {
	for _, h := range c.Spec.Hosts {
		all = append(all, checkedHost{c, &Options{}, h, healthy(h)})
		change(&all[len(all)-1].facts)
	}
	return all
}

func TestUnattendedUpgradesOfHostsThatStandInForEachOther(t *testing.T) {
	all := checkedHosts(testCluster(), func(f *hostfacts.Facts) { f.AutoUpgrade = true })
	if got := decideUnattended(all); len(got) != 2 || got[0].Host != "lb-1" || !strings.Contains(got[0].Seen, "as on lb-2") {
		t.Errorf("%+v", got)
	}
	if got := decideUnattended(all[1:]); len(got) != 0 {
		t.Errorf("one balancer alone: %+v", got)
	}
	for format, want := range map[distribution.Format]int{distribution.Deb: 0, distribution.RPM: 3} { // apply gives the former their hours
		all := checkedHosts(testCluster(), func(f *hostfacts.Facts) { f.AutoReboot, f.OS.Family = true, &distribution.Family{Format: format} })
		if got := decideUnattended(all); len(got) != want {
			t.Errorf("automatic reboots with %v: %+v", format, got)
		}
	}
}

func TestLossesRefuseOnlyNewHosts(t *testing.T) {
	all := checkedHosts(testCluster(), func(f *hostfacts.Facts) { f.Journal = "lab" })
	all[5].facts.Journal = "" // w-1
	for _, row := range []struct {
		to   string
		kind linkprobe.Kind
		want string
	}{
		{"w-1", linkprobe.Full, "MTU error"}, {"cp-2", linkprobe.Full, "MTU warning"}, {"w-1", linkprobe.Fragmented, "MTU warning"},
		{"w-1", linkprobe.Overlay, "Overlay error"}, {"w-1", linkprobe.FromVIP, "Endpoint error"},
	} {
		if got := problems(decideLinks(all, nil, []linkprobe.Loss{{Link: linkprobe.Link{From: "cp-1", To: row.to}, Kind: row.kind}})); got != row.want {
			t.Errorf("%s to %s: %s", row.kind, row.to, got)
		}
	}
}

func TestProbesGrowWithTheNumberOfHosts(t *testing.T) {
	c := testCluster()
	for i := range 200 {
		c.Spec.Hosts = append(c.Spec.Hosts, inventory.Host{Name: fmt.Sprint("n", i), Role: inventory.RoleWorker})
	}
	pairs := pairsToProbe(checkedHosts(c, func(*hostfacts.Facts) {}))
	withMaster := map[string]bool{}
	for _, p := range pairs {
		withMaster[p[1].host.Name] = withMaster[p[1].host.Name] || p[0].is(inventory.RoleControlPlane)
	}
	if i := slices.IndexFunc(c.Workers(), func(h inventory.Host) bool { return !withMaster[h.Name] }); i >= 0 || len(pairs) > 420 {
		t.Errorf("%d pairs; the first worker without a master is number %d", len(pairs), i)
	}
	if pairs := pairsToProbe(checkedHosts(c, func(f *hostfacts.Facts) { f.Journal = "lab" })); len(pairs) != 0 {
		t.Errorf("an apply that adds no host probes %d pairs", len(pairs))
	}
}
