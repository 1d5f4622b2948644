package preflight

import (
	"slices"
	"strings"
)

// disabledModules finds the modules that modprobe's configuration turns off. One that is loaded now
// would be missing after a reboot.
func disabledModules(s checkedHost) (out []verdict) {
	if s.facts.Container != "" { // its files do not govern the kernel
		return nil
	}
	needed := []string{"overlay", "br_netfilter", "xt_conntrack", "xt_comment"}
	if vxlan(s.cluster) {
		needed = append(needed, "vxlan")
	}
	if s.opt.NetworkPolicy {
		needed = append(needed, policyModules...)
	}
	var said []string
	for _, m := range s.facts.DisabledModules {
		if seen := m.File + " disables " + m.Name; slices.Contains(needed, m.Name) && !slices.Contains(said, seen) {
			said = append(said, seen)
			report := s.refuseIfNew
			if m.Name == "br_netfilter" && !flannel(s.cluster) {
				report = warn
			}
			out = append(out, report(seen, "a module that loads, also after a reboot", "delete the lines about "+m.Name+" from that file")...)
		}
	}
	return out
}

// programDirs hold the programs that ha-install installs, and those of containers.
var programDirs = []string{"/usr/local/bin/", "/usr/local/sbin/", "/usr/local/lib/ha-install/", "/opt/cni/", "/run/containerd/", "/var/lib/containerd/", "/var/lib/kubelet/"}

// decideHostServices finds services that are known to break pods.
func decideHostServices(s checkedHost) (out []verdict) {
	if slices.Contains(s.facts.Services, "fapolicyd") {
		var missing []string
		for _, dir := range programDirs {
			if rule := "allow perm=any all : dir=" + dir; !slices.Contains(s.facts.FapolicydRules, rule) {
				missing = append(missing, "'"+rule+"'")
			}
		}
		if len(missing) > 0 {
			out = s.refuseIfNew("fapolicyd is active, and trusts only programs from RPMs", "rules that let containerd start containers",
				`printf '%s\n' `+strings.Join(missing, " ")+" >>/etc/fapolicyd/rules.d/80-ha-install.rules && fagenrules --load && systemctl restart fapolicyd")
		}
	}
	if slices.Contains(s.facts.Services, "nm-cloud-setup") {
		out = append(out, warn("nm-cloud-setup is enabled", "no routing table that diverts the pods' packets",
			"systemctl disable nm-cloud-setup.service nm-cloud-setup.timer, then reboot")...)
	}
	return out
}
