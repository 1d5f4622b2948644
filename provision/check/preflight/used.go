package preflight

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/templates"
)

func decideSwap(s checkedHost) []verdict {
	on, later := s.facts.Swaps, s.facts.SwapAtBoot
	const allow = ", or set spec.kubeadm.kubeletConfiguration.failSwapOn: false"
	switch {
	case len(on)+len(later) == 0:
		return ok("off")
	// The NodeSwap feature alone does not let the kubelet start: failSwapOn
	// is true by default whatever the feature gates say.
	case s.cluster.Spec.Kubeadm.KubeletConfiguration["failSwapOn"] == false:
		return ok("on: %s, allowed by failSwapOn: false", strings.Join(slices.Concat(on, later), ", "))
	case len(on) > 0:
		return fail("on: "+strings.Join(on, ", "), "no swap", "swapoff -a and "+swapRemedy(later)+allow)
	}
	return s.refuseIfNew("off, but back after a reboot: "+strings.Join(later, ", "), "no swap: the kubelet would not start", swapRemedy(later)+allow)
}

// swapRemedy always masks swap.target: once fstab names no swap, systemd turns on the swap
// partitions that it finds by itself.
func swapRemedy(sources []string) string {
	steps := []string{"systemctl mask swap.target"}
	for _, source := range sources {
		step := "systemctl mask '" + source + "'"
		switch {
		case strings.HasSuffix(source, "by its partition type"):
			continue
		case strings.HasSuffix(source, "/etc/fstab"):
			step = "remove it from /etc/fstab"
		case source == "/etc/waagent.conf":
			step = "set ResourceDisk.EnableSwap=n in " + source
		}
		if !slices.Contains(steps, step) {
			steps = append(steps, step)
		}
	}
	return strings.Join(steps, "; ")
}

// refuseIfNew only warns about a host of the cluster, which must stay repairable.
func (s checkedHost) refuseIfNew(seen, wanted, fix string) []verdict {
	if s.ours() {
		return warn(seen, wanted, fix)
	}
	return fail(seen, wanted, fix)
}

func loadedAfterOurs(file string) bool {
	return file > templates.SysctlPath || path.Dir(file) == "/etc"
}

// decideSysctlFiles finds files that switch forwarding off after ours, as hardening guides do, and mistakes.
func decideSysctlFiles(s checkedHost) (out []verdict) {
	var unknown []string
	for _, line := range s.facts.SysctlFiles {
		switch later := loadedAfterOurs(line.File); {
		case line.Unknown:
			unknown = append(unknown, line.Key+" in "+line.File)
		case later && strings.HasPrefix(line.Value, "0"):
			out = append(out, s.refuseIfNew(fmt.Sprintf("%s sets %s to 0, after ha-install's file", line.File, line.Key),
				"forwarding, also after a reboot: pods need it", "delete that line")...)
		}
	}
	if len(unknown) > 0 && s.facts.Container == "" { // a container sees only some of the keys
		out = append(out, warn("the kernel does not know "+joinUpTo(unknown, 3), "files that sysctl --system can load",
			"correct or delete those lines; apply goes on without them")...)
	}
	return out
}

// otherPodLinks are the beginnings of interface names that other pod networks leave.
var otherPodLinks = []string{"cilium_", "vxlan.calico", "cali", "weave", "antrea-", "ovn"}

// decideLeftovers finds the remains of an earlier pod network on a host that is about to get one of ours.
func decideLeftovers(s checkedHost) (out []verdict) {
	t := plugin(s.cluster)
	if t.Name == "" || s.ours() {
		return nil
	}
	const wanted = "no earlier pod network"
	configs := slices.DeleteFunc(slices.Clone(s.facts.CNIConfigs), func(file string) bool { return !t.Shadows(file) })
	if len(configs) > 0 {
		out = warn(joinUpTo(configs, 3)+" would come before "+t.Name+"'s file", wanted, "nothing needed: apply moves it aside")
	}
	if _, there := s.facts.MACs["cni0"]; there {
		out = append(out, warn("the bridge cni0 exists", wanted, "stop any containers that use it; apply then deletes it")...)
	}
	var remains []string
	for link := range s.facts.MACs {
		if slices.ContainsFunc(otherPodLinks, func(prefix string) bool { return strings.HasPrefix(link, prefix) }) {
			remains = append(remains, "the interface "+link)
		}
	}
	slices.Sort(remains)
	for _, prefix := range s.facts.PodRules {
		remains = append(remains, "iptables chains named "+prefix+"*")
	}
	if len(remains) > 0 {
		out = append(out, warn(joinUpTo(remains, 4), wanted+": its routes and rules may drop "+t.Name+"'s packets", "reboot the host")...)
	}
	return out
}

// decideUnattended warns if hosts that stand in for each other may restart on their own at the same time.
func decideUnattended(all []checkedHost) (out []Finding) {
	check := func(affected func(checkedHost) bool, seen, fix string) {
		group := slices.DeleteFunc(slices.Clone(all), func(s checkedHost) bool { return !affected(s) })
		for _, s := range group {
			if len(group) > 1 {
				out = append(out, findingsFor(s.host.Name, CheckUnattended, warn(seen+", as on "+joinUpTo(others(group, s), 4), "one of them at a time", fix))...)
			}
		}
	}
	check(func(s checkedHost) bool { return s.cluster.Balances(s.host) && s.facts.AutoUpgrade },
		"unattended upgrades can restart HAProxy and keepalived",
		"give each host its own hour in the upgrade's timer; excluding both packages helps only if needrestart spares them too, as apply arranges on Ubuntu")
	getsItsHour := func(s checkedHost) bool { // from apply
		return !s.cluster.IsAdopted() && s.facts.OS.Family != nil && s.facts.OS.Format == distribution.Deb
	}
	check(func(s checkedHost) bool {
		return s.is(inventory.RoleControlPlane) && s.facts.AutoReboot && !getsItsHour(s)
	},
		"unattended upgrades can reboot the host", "give each host its own hour for that, or turn automatic reboots off: two at once stop etcd")
	return out
}
