package preflight

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/distribution"
)

// Minimums for a control plane node, from kubeadm's constants of the same names.
const (
	controlPlaneNumCPU = 2
	controlPlaneMem    = 1700 // MB
)

func decideOS(s checkedHost) []verdict {
	os := s.facts.OS
	name := cmp.Or(os.Pretty, s.facts.Kernel, "unknown")
	switch {
	case s.facts.Kernel != "Linux":
		return fail(name, "Linux", "use a Linux host")
	case len(s.opt.Distributions) > 0 && !slices.Contains(s.opt.Distributions, os.Name):
		return fail(name, strings.Join(s.opt.Distributions, " or ")+", which the bundle has packages for",
			"use a bundle that has packages for "+os.Name+", or install the software yourself and set spec.software.source: installed")
	case os.Supported:
		return ok("%s", name)
	default:
		return warn(name, "one of "+strings.Join(distribution.Supported(), ", "), "nothing needed if it works: other distributions are not tested")
	}
}

// goarch maps uname -m to Go's names, which bundles use.
var goarch = map[string]string{"x86_64": "amd64", "aarch64": "arm64", "arm64": "arm64",
	"ppc64le": "ppc64le", "s390x": "s390x", "riscv64": "riscv64"}

// decideSoftware reports on the preinstalled software, or else on the packages that the inventory names.
func decideSoftware(source inventory.SoftwareSource, lacks error) []verdict {
	switch {
	case source == inventory.SourceInstalled:
	case lacks == nil:
		return ok("the inventory's packages have a source")
	case source == inventory.SourceUpstream:
		return fail(brief(lacks), "the packages that the inventory names", "correct the name, or install the package on the host")
	default:
		return fail(brief(lacks), "the packages that the inventory names", "ha-install bundle create --inventory INVENTORY")
	}
	if lacks != nil {
		return fail(brief(lacks), "software that matches the host's role and the inventory's version",
			"install it, or use a bundle (spec.software.bundle)")
	}
	return ok("found installed")
}

func decideArchitecture(s checkedHost) []verdict {
	arch := cmp.Or(goarch[s.facts.Machine], s.facts.Machine)
	if has := s.opt.Architectures; len(has) > 0 && !slices.Contains(has, arch) {
		return fail(arch, strings.Join(has, " or ")+", the architecture of the bundle",
			"ha-install bundle create --arch "+strings.Join(append([]string{arch}, has...), ","))
	}
	return ok("%s", arch)
}

func decideSystemd(s checkedHost) []verdict {
	if !s.facts.Systemd {
		return fail("process 1 is not systemd", "a host booted with systemd", "install systemd-sysv and reboot")
	}
	return ok("running")
}

func decideCores(s checkedHost) []verdict {
	n := s.facts.Cores
	if n < controlPlaneNumCPU {
		return fail(count(n, "core"), fmt.Sprintf("%d cores or more on a master", controlPlaneNumCPU), "add cores")
	}
	return coresForSize(n, len(s.cluster.Nodes()))
}

func decideMemory(s checkedHost) []verdict {
	mb := s.facts.MemoryMB
	if mb < controlPlaneMem {
		return fail(fmt.Sprintf("%d MB", mb), fmt.Sprintf("%d MB or more on a master", controlPlaneMem), "add memory")
	}
	return memoryForSize(mb, len(s.cluster.Nodes()))
}

func decideReadOnlyRoot(s checkedHost) []verdict {
	if ro := s.facts.ReadOnly; len(ro) > 0 {
		return fail("read-only: "+strings.Join(ro, ", "), "writable file systems",
			"look for disk errors in dmesg; remount read-write, or use an image that allows it")
	}
	return ok("writable")
}

// The commands that steps run on a host. kubeadm itself requires toolsOfNodes.
// perl talks to HAProxy's admin socket.
var (
	toolsEverywhere  = []string{"sh", "tar", "sha256sum", "stat", "env", "systemd-run", "systemctl"}
	toolsOfNodes     = []string{"mount", "losetup", "cp"}
	toolsOfBalancers = []string{"ip", "perl"}
)

func decideTools(s checkedHost) []verdict {
	want := slices.Clone(toolsEverywhere)
	if s.node() {
		want = append(want, toolsOfNodes...)
	}
	if s.cluster.RunsHAProxy(s.host) {
		want = append(want, toolsOfBalancers...)
	}
	if s.opt.Packages {
		want = slices.DeleteFunc(append(want, s.facts.OS.Manager), func(tool string) bool { return slices.Contains(s.facts.OS.Brings, tool) })
	}
	var missing []string
	for _, tool := range want {
		if !s.facts.Tools[tool] {
			missing = append(missing, tool)
		}
	}
	if len(missing) > 0 {
		return fail("missing: "+strings.Join(missing, ", "), "these commands in root's PATH",
			"install the packages that provide them")
	}
	return ok("all there")
}

// decideModules checks the modules for containerd's snapshotter and the pod network.
// flannel exits without bridge-nf-call-iptables; other networks may not care.
func decideModules(s checkedHost) []verdict {
	if out := slices.Concat(disabledModules(s), s.unlessInstalled(missingModules(s)), missingProxyModules(s)); len(out) > 0 {
		return out
	}
	return ok("all there")
}

func missingModules(s checkedHost) (out []verdict) {
	const wanted = "loaded, built in or loadable"
	fix := s.facts.OS.Modules
	has := s.facts.Modules
	if !has["overlay"] {
		out = append(out, fail("overlay is missing", wanted, fix)...)
	}
	switch {
	case has["br_netfilter"]:
	case flannel(s.cluster):
		out = append(out, fail("br_netfilter is missing", wanted, fix)...)
	default:
		out = append(out, warn("br_netfilter is missing", wanted+", for most pod networks", fix)...)
	}
	if vxlan(s.cluster) && !has["vxlan"] {
		other := ""
		if flannel(s.cluster) {
			other = "set spec.network.cni.backend: host-gw when all nodes are on one layer-2 network, or "
		}
		v := fail("vxlan is missing", wanted, other+fix)
		if !s.facts.ModulesKnown { // a container cannot read the module lists
			v = warn("vxlan could not be detected", wanted, other+fix)
		}
		out = append(out, v...)
	}
	if mode := s.cluster.Spec.Kubeadm.KubeProxyConfiguration["mode"]; s.facts.ModulesKnown && mode != "nftables" && !(has["xt_conntrack"] && has["xt_comment"]) {
		if !s.cluster.Spec.Network.CNI.Managed() {
			fix = "set spec.kubeadm.kubeProxyConfiguration.mode: nftables, or " + fix
		}
		out = append(out, fail("the modules behind iptables are missing", wanted, fix)...)
	} else if s.facts.ModulesKnown && s.cluster.Spec.Network.CNI.Managed() && !has["xt_comment"] {
		say := warn
		if s.isNew() {
			say = fail
		}
		out = append(out, say("the modules behind iptables are missing", wanted+": "+plugin(s.cluster).Name+" uses them in any mode of kube-proxy", fix)...)
	}
	return out
}

func decideIPForward(s checkedHost) []verdict {
	const key = "net/ipv4/ip_forward"
	switch {
	case s.facts.Sysctls[key] == "1":
		return ok("1")
	case s.facts.SysctlWritable[key]:
		return ok("%s, can be set", s.facts.Sysctls[key])
	default:
		return fail(fmt.Sprintf("net.ipv4.ip_forward is %s and cannot be set", cmp.Or(s.facts.Sysctls[key], "missing")), "1",
			"set it from outside the host (in the container manager), then try again")
	}
}

// decideConntrack warns if kube-proxy would exit. It raises nf_conntrack_max at
// startup unless both of its conntrack settings are zero.
func decideConntrack(s checkedHost) []verdict {
	const key = "net/netfilter/nf_conntrack_max"
	if s.facts.Sysctls[key] == "" || s.facts.SysctlWritable[key] {
		return ok("can be set")
	}
	conf := s.cluster.Spec.Kubeadm.KubeProxyConfiguration
	if s.cluster.Spec.Network.CNI.WithoutKubeProxy() || zero(lookup(conf, "conntrack", "maxPerCore")) && zero(lookup(conf, "conntrack", "min")) {
		return ok("read-only, left alone by kube-proxy")
	}
	return warn("net.netfilter.nf_conntrack_max is read-only", "a value that kube-proxy can raise",
		"set spec.kubeadm.kubeProxyConfiguration.conntrack: {maxPerCore: 0, min: 0}")
}

// zero reports a number 0 of whatever type the decoder chose.
func zero(v any) bool { return v != nil && fmt.Sprint(v) == "0" }

// The kubelet refuses cgroup version 1 by default from this minor on.
const failCgroupV1Minor = 35

func decideCgroups(s checkedHost) []verdict {
	f := s.facts
	if f.CgroupFS == "cgroup2fs" {
		var missing []string
		for _, c := range []string{"cpu", "memory", "pids"} {
			if !slices.Contains(f.CgroupControllers, c) {
				missing = append(missing, c)
			}
		}
		if len(missing) > 0 {
			return fail("version 2 without the controllers "+strings.Join(missing, ", "), "cpu, memory and pids",
				"enable them on the kernel's command line (cgroup_enable=memory), or delegate them to the container")
		}
		return ok("version 2")
	}
	const fix = "boot with systemd.unified_cgroup_hierarchy=1, or set spec.kubeadm.kubeletConfiguration.failCgroupV1: false"
	switch {
	case s.cluster.Spec.Kubeadm.KubeletConfiguration["failCgroupV1"] == false:
		return ok("version 1, allowed by failCgroupV1: false")
	case minor(s.cluster) >= failCgroupV1Minor:
		return fail("version 1", "version 2: the kubelet refuses 1 from Kubernetes 1.35 on", fix)
	default:
		return warn("version 1", "version 2: the kubelet will refuse 1 from Kubernetes 1.35 on", fix)
	}
}

func decideSELinux(s checkedHost) []verdict {
	if s.facts.SELinuxEnforcing && s.facts.OS.SELinux && s.opt.Packages {
		return ok("enforcing; apply installs the policy for containers, and sets labels and booleans")
	}
	if s.facts.SELinuxEnforcing {
		return warn("enforcing", "permissive, or a policy for containers", "install container-selinux, or run setenforce 0 and set SELINUX=permissive in /etc/selinux/config")
	}
	return ok("not enforcing")
}

// timeFloor is the release date of Kubernetes 1.33, the oldest supported version.
// A clock before it is certainly wrong.
var timeFloor = time.Date(2025, time.April, 23, 0, 0, 0, 0, time.UTC)

// timeCeiling is far enough to outlive this program and near enough to catch
// a clock that counts from the wrong epoch.
var timeCeiling = timeFloor.AddDate(40, 0, 0)

func decideTime(s checkedHost) []verdict {
	now := s.facts.Now.UTC()
	seen := now.Format(time.RFC3339)
	if now.Before(timeFloor) || now.After(timeCeiling) {
		return fail(seen, "a date between "+timeFloor.Format(time.DateOnly)+" and "+timeCeiling.Format(time.DateOnly),
			"set the clock and run a time service (systemd-timesyncd, chrony)")
	}
	return ok("%s", seen)
}

func decideHostname(s checkedHost) []verdict {
	name := s.facts.Hostname
	var out []verdict
	if !s.host.HasHostname(name) {
		out = warn(name, s.host.Name+", the name in the inventory",
			"hostnamectl set-hostname "+s.host.Name+"; or leave it: after apply, the Node is called "+s.host.Name+" either way")
	}
	if s.facts.Nameless {
		out = append(out, warn(name+" does not resolve on the host itself", "an answer: sudo asks on every command and may wait 5 s for it",
			"echo 127.0.1.1 "+name+" >>/etc/hosts"+s.alsoInTemplate())...)
	}
	if len(out) == 0 {
		return ok("%s", name)
	}
	return out
}
