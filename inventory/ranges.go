package inventory

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ha-install/ha-install/inventory/hostrange"
)

// MaxHosts is the most hosts that ranges and spec.hostsFrom may lead to. Kubernetes supports no more Nodes.
const MaxHosts = 5000

// expandRanges replaces each entry whose name has a range by the hosts that it stands for.
func (v *validator) expandRanges() {
	var all []Host
	var entries []int
	for i, entry := range v.c.Spec.Hosts {
		hosts := []Host{entry}
		if hostrange.Has(entry.Name) {
			if hosts = v.expand(hostPath(i), entry); len(all)+len(hosts) > MaxHosts {
				v.Refuse(hostPath(i), hostPath(i)+".name", fmt.Sprintf("with this range, the inventory has more than %d hosts", MaxHosts), "Kubernetes supports no more")
				hosts = nil
			}
		}
		if len(hosts) == 0 {
			hosts = []Host{{Role: entry.Role}} // it has an error, and still counts
		}
		all, entries = append(all, hosts...), append(entries, slices.Repeat([]int{i}, len(hosts))...)
	}
	for i, entry := range entries {
		if i != entry {
			v.Alias(hostPath(i), hostPath(entry))
		}
	}
	v.c.Spec.Hosts = all
}

// expand returns the hosts of one entry, or nil after an error.
func (v *validator) expand(at string, entry Host) []Host {
	names, err := hostrange.Expand(entry.Name)
	if err != nil {
		v.Refuse(at, at+".name", err.Error(), "want one such as w-[01:40]")
		return nil
	}
	column := func(field, pattern string) []string {
		if pattern == "" {
			return make([]string, len(names))
		}
		values, err := hostrange.Expand(pattern)
		switch {
		case err != nil:
			v.Refuse(at, at+field, err.Error(), "want one such as 192.0.2.[101:140]")
		case len(values) != len(names):
			v.Refuse(at, at+field, fmt.Sprintf("%d for %d names", len(values), len(names)), "want a range of the same length, such as 192.0.2.[101:140] for w-[01:40]")
		default:
			return values
		}
		return nil
	}
	addresses, internal := column(".address", entry.Address), column(".internalAddress", entry.InternalAddress)
	ipv6 := column(".ipv6Address", entry.IPv6Address)
	if len(entry.SSH.HostKeys) > 0 && len(names) > 1 {
		v.err(at+".ssh.hostKeys", "host keys cannot be shared by a range of hosts", "list files in knownHosts, or write an entry for each host")
	}
	if addresses == nil || internal == nil || ipv6 == nil {
		return nil
	}
	hosts := make([]Host, len(names))
	for i := range hosts {
		hosts[i] = entry
		hosts[i].Name, hosts[i].Address, hosts[i].InternalAddress, hosts[i].Labels = names[i], addresses[i], internal[i], maps.Clone(entry.Labels)
		hosts[i].IPv6Address = ipv6[i]
	}
	return hosts
}
