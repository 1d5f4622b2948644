package inventory

import "cmp"

// FirewallMode says who adds the cluster's rules to a host's active firewall.
type FirewallMode string

const (
	FirewallCheck  FirewallMode = "check"  // you do; preflight prints what is missing; the default
	FirewallManage FirewallMode = "manage" // apply does; it starts no firewall
)

// DefaultOverlayPort is the kernel's port for vxlan, which flannel uses too.
const DefaultOverlayPort = 8472

// OverlayPort returns the UDP port on which flannel or Cilium tunnels, or 0 if it does not.
func (c CNI) OverlayPort() int {
	if !c.Managed() || c.Backend == CNIBackendHostGW {
		return 0
	}
	return cmp.Or(c.Port, DefaultOverlayPort)
}

func (v *validator) firewall() {
	if v.Given("spec.firewall") {
		oneOf(v, "spec.firewall", v.c.Spec.Firewall, FirewallCheck, FirewallManage)
	}
}
