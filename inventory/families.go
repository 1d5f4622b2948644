package inventory

import (
	"net/netip"
	"strings"
)

// Family is an IP address family, spelled as Kubernetes spells it.
type Family string

// The address families.
const (
	IPv4 Family = "IPv4"
	IPv6 Family = "IPv6"
)

// FamilyOf returns the family of a valid address.
func FamilyOf(ip netip.Addr) Family {
	if ip.Is6() {
		return IPv6
	}
	return IPv4
}

// Loopback returns the family's loopback address.
func (f Family) Loopback() string {
	if f == IPv6 {
		return "::1"
	}
	return "127.0.0.1"
}

// respell gives IPv6 addresses the spelling that kubeadm, HAProxy and ip print, with which they are compared.
func respell(addresses ...*string) {
	for _, text := range addresses {
		if ip, err := netip.ParseAddr(*text); err == nil {
			*text = ip.String()
		}
	}
}

// IPv6Networks are the second networks of a dual-stack cluster.
type IPv6Networks struct {
	// The IPv6 addresses of pods, a /48 to /62 such as fd12:3456:789a::/56. Each node takes a /64 of them.
	// You must set it, unless the cluster is adopted and has no spec.network.podCIDR. Default: none.
	PodCIDR string `json:"podCIDR,omitempty"`
	// The IPv6 addresses of Services, a /108 to /124 such as fd12:3456:789a:100::/112.
	ServiceCIDR string `json:"serviceCIDR"`
}

// Stack holds the cluster's networks of one family.
type Stack struct {
	Family      Family
	PodCIDR     string // "" if an adopted cluster names none
	ServiceCIDR string
	Path        string // the section of the inventory that has the two fields
}

const ipv6Path = "spec.network.ipv6"

// DualStack reports whether pods and Services have IPv6 addresses beside their IPv4 addresses.
func (n Network) DualStack() bool { return n.IPv6 != IPv6Networks{} }

// Family returns the primary family: that of the hosts' internal addresses.
func (n Network) Family() Family { return n.Stacks()[0].Family }

// HasIPv6 reports whether pods and Services have IPv6 addresses, alone or beside IPv4.
func (n Network) HasIPv6() bool { return n.DualStack() || n.Family() == IPv6 }

// Stacks returns the networks of each family. The first is the primary family: that of etcd, of the
// API servers, and of every Service that asks for no other.
func (n Network) Stacks() []Stack {
	services, _ := netip.ParsePrefix(n.ServiceCIDR) // validation reports a mistake
	stacks := []Stack{{FamilyOf(services.Addr()), n.PodCIDR, n.ServiceCIDR, "spec.network"}}
	if n.DualStack() {
		stacks = append(stacks, Stack{IPv6, n.IPv6.PodCIDR, n.IPv6.ServiceCIDR, ipv6Path})
	}
	return stacks
}

// PodCIDRs returns the pod networks as Kubernetes' flags take them: with commas, the primary one first.
func (n Network) PodCIDRs() string { return commaList(n.PodCIDR, n.IPv6.PodCIDR) }

// ServiceCIDRs is like PodCIDRs for the service networks.
func (n Network) ServiceCIDRs() string { return commaList(n.ServiceCIDR, n.IPv6.ServiceCIDR) }

func commaList(first, second string) string { return strings.Trim(first+","+second, ",") }

// IPs returns the addresses that the other hosts use for this one, the primary one first.
func (h Host) IPs() []netip.Addr {
	if second, err := netip.ParseAddr(h.IPv6Address); err == nil {
		return []netip.Addr{h.IP(), second}
	}
	return []netip.Addr{h.IP()}
}

// IPOf returns the host's address of one family. It is invalid if the host has none.
func (h Host) IPOf(family Family) netip.Addr {
	for _, ip := range h.IPs() {
		if FamilyOf(ip) == family {
			return ip
		}
	}
	return netip.Addr{}
}

// NodeIPs returns the host's addresses as the kubelet's flag node-ip takes them.
func (h Host) NodeIPs() string { return commaList(h.InternalAddress, h.IPv6Address) }

// Family returns that of the host's internal address.
func (h Host) Family() Family { return FamilyOf(h.IP()) }
