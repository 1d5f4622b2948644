package preflight

import (
	"context"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

// resolvConf is the file that the inventory gives to kubelets; "" leaves it to kubeadm.
func resolvConf(c *inventory.Cluster) string {
	file, _ := c.Spec.Kubeadm.KubeletConfiguration["resolvConf"].(string)
	return file
}

// decideNameServers checks what the node's CoreDNS pod will forward to.
func decideNameServers(s checkedHost) []verdict {
	const wanted = "name servers that a pod can reach"
	const fix = "list the upstream servers in a file on every node, and name it in spec.kubeadm.kubeletConfiguration.resolvConf"
	report := s.refuseIfNew // a running cluster may have its own Corefile
	file, servers := s.facts.ResolvConf, s.facts.NameServers
	own := slices.IndexFunc(servers, func(a netip.Addr) bool { return a.IsLoopback() || a.IsUnspecified() })
	switch {
	case file == "":
		return nil
	case len(servers) == 0:
		return report(file+" lists no name server: CoreDNS does not start", wanted, "add one (it need not answer), or "+fix)
	case own >= 0:
		return report(fmt.Sprintf("%s lists %s: in a pod that is CoreDNS itself, which loops", file, servers[own]), wanted, fix)
	}
	return ok("%s in %s", servers[0], file)
}

// decideKernel compares the kernel with the pod network's minimum. RHEL 8.10 has the features in an older one.
func decideKernel(s checkedHost) []verdict {
	t, release := plugin(s.cluster), s.facts.KernelRelease
	if t.MinKernel == "" {
		return nil
	}
	wanted := "Linux " + t.MinKernel + " or later, for " + t.Name
	switch has, err := version.ParseGeneric(release); {
	case err != nil:
		return warn("the kernel's version is not known", wanted, "check it with uname -r")
	case has.LessThan(version.MustParseGeneric(t.MinKernel)) && !strings.Contains(release, ".el8_10"):
		return fail("Linux "+release, wanted, "install a newer kernel, or set spec.network.cni.plugin: flannel")
	}
	return ok("Linux %s can run %s", release, t.Name)
}

// policyModules are what kube-router's rules need beyond those of kube-proxy.
var policyModules = []string{"ip_set", "ip_set_hash_ip", "ip_set_hash_net", "xt_set", "xt_physdev", "xt_NFLOG", "xt_limit", "xt_multiport"}

func decideNetworkPolicy(s checkedHost) []verdict {
	// A container cannot read the module lists.
	if !s.opt.NetworkPolicy || !s.facts.ModulesKnown {
		return nil
	}
	missing := slices.DeleteFunc(slices.Clone(policyModules), func(m string) bool { return s.facts.Modules[m] })
	if len(missing) == 0 {
		return ok("the kernel has ipset and the iptables matches")
	}
	return s.unlessInstalled(fail("the kernel lacks "+strings.Join(missing, ", "), "the modules that enforce NetworkPolicies",
		"set spec.network.cni.networkPolicy: ignore, or "+s.facts.OS.Modules))
}

// proxyModules are what Cilium needs to redirect traffic to its proxies for DNS and HTTP.
var proxyModules = []string{"xt_TPROXY", "xt_CT", "xt_mark", "xt_socket"}

func missingProxyModules(s checkedHost) []verdict {
	cni := s.cluster.Spec.Network.CNI
	missing := slices.DeleteFunc(slices.Clone(proxyModules), func(m string) bool { return s.facts.Modules[m] })
	if cni.Plugin != inventory.CNICilium || cni.Cilium.Values["l7Proxy"] == false || !s.facts.ModulesKnown || len(missing) == 0 {
		return nil
	}
	return warn("the kernel lacks "+strings.Join(missing, ", "), "the modules of Cilium's proxy for DNS and HTTP",
		"set spec.network.cni.cilium.values.l7Proxy: false, or "+s.facts.OS.Modules)
}

// PodObstacles lists the node settings that are known to break pods, each with its
// fix. It is empty when the host does not answer.
func PodObstacles(ctx context.Context, c *inventory.Cluster, h inventory.Host, reader host.Reader) []string {
	facts, err := queryFacts(ctx, c, h, reader)
	if err != nil {
		return nil
	}
	return podObstacles(checkedHost{cluster: c.For(h), opt: &Options{}, host: h, facts: facts})
}

func podObstacles(s checkedHost) []string {
	var found []string
	add := func(format string, args ...any) { found = append(found, s.host.Name+": "+fmt.Sprintf(format, args...)) }
	network := s.cluster.Spec.Network
	for _, firewall := range s.facts.Firewalls {
		add("%s is active; it must let %s and %s pass: set spec.firewall: manage, or add the rules that preflight prints", firewall, network.PodCIDRs(), network.ServiceCIDRs())
	}
	// containerd takes the first file by name.
	for _, file := range s.facts.CNIConfigs {
		if t := plugin(s.cluster); file < t.ConfigFile {
			add("%s comes before %s's file; move it out of %s", file, t.Name, path.Dir(file))
		}
	}
	if s.facts.Sysctls["net/ipv4/ip_forward"] == "0" {
		add("the host forwards no packets; run there: sysctl -w net.ipv4.ip_forward=1, and delete any line in /etc/sysctl.conf or /etc/sysctl.d that sets it to 0")
	}
	if network.HasIPv6() && s.facts.Sysctls[ipv6Forwarding] == "0" {
		add("the host forwards no IPv6 packets; run there: sysctl --load %s, and delete any line in /etc/sysctl.conf or /etc/sysctl.d that turns it off", templates.SysctlPath)
	}
	if link := s.facts.InterfaceOf(internal(s.host)); vxlan(s.cluster) && slices.Contains(s.facts.VMXNet3, link) {
		add("some versions of vmxnet3, the driver of %s, corrupt VXLAN checksums; if ethtool -k %s shows that offload as on, "+
			"run there: ethtool -K %[2]s tx-checksum-ip-generic off", link, plugin(s.cluster).Tunnel)
	}
	for _, v := range slices.Concat(decideNameServers(s), decideHostServices(s)) {
		if v.Severity != OK {
			add("%s; %s", v.Seen, v.Fix)
		}
	}
	return found
}
