package preflight

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/machine/hostfacts"
)

// decideAcrossHosts compares the hosts with each other.
func decideAcrossHosts(all []checkedHost) []Finding {
	var out []Finding
	out = append(out, decideMachineIDs(all)...)
	out = append(out, duplicates(all, CheckHostname, "its own host name", "hostnamectl set-hostname NAME",
		func(s checkedHost) string { return strings.ToLower(s.facts.Hostname) })...)
	out = append(out, duplicates(all, CheckMACAddress, "its own MAC address on the internal network", "give the cloned machine a new MAC address",
		func(s checkedHost) string { return s.facts.MACs[s.facts.InterfaceOf(internal(s.host))] })...)
	out = append(out, decideProductUUIDs(all)...)
	out = append(out, decideCAs(all)...)
	out = append(out, decidePodNetwork(all)...)
	out = append(out, decideUnattended(all)...)
	return append(out, decideClocks(all)...)
}

// groups returns the hosts that share a non-empty key, in inventory order. It
// omits groups of one.
func groups(all []checkedHost, key func(checkedHost) string) [][]checkedHost {
	at := map[string][]checkedHost{}
	var keys []string
	for _, s := range all {
		k := key(s)
		if k == "" {
			continue
		}
		if len(at[k]) == 0 {
			keys = append(keys, k)
		}
		at[k] = append(at[k], s)
	}
	var out [][]checkedHost
	for _, k := range keys {
		if len(at[k]) > 1 {
			out = append(out, at[k])
		}
	}
	return out
}

// duplicates finds hosts that share a value that must be unique. Each gets an
// error that names the others.
func duplicates(all []checkedHost, check, wanted, fix string, key func(checkedHost) string) []Finding {
	var out []Finding
	for _, g := range groups(all, key) {
		for _, s := range g {
			seen := key(s) + ", also on " + joinUpTo(others(g, s), 4)
			out = append(out, findingsFor(s.host.Name, check, fail(seen, wanted, fix))...)
		}
	}
	return out
}

func others(g []checkedHost, s checkedHost) []string {
	var names []string
	for _, o := range g {
		if o.host.Name != s.host.Name {
			names = append(names, o.host.Name)
		}
	}
	return names
}

// decideMachineIDs compares machine IDs. Two entries that lead to one machine
// share everything; clones share the ID only.
func decideMachineIDs(all []checkedHost) []Finding {
	var out []Finding
	for _, s := range all {
		if id := s.facts.MachineID; id == "" || id == "uninitialized" {
			out = append(out, findingsFor(s.host.Name, CheckMachineID,
				fail("/etc/machine-id is empty", "a unique ID", "systemd-machine-id-setup"))...)
		}
	}
	const fix = "rm -f /etc/machine-id /var/lib/dbus/machine-id && systemd-machine-id-setup, then reboot"
	for _, g := range groups(all, func(s checkedHost) string { return strings.TrimSuffix(s.facts.MachineID, "uninitialized") }) {
		for _, s := range g {
			v := fail(s.facts.MachineID+", also on "+joinUpTo(others(g, s), 4), "a unique ID", fix)
			if same := sameMachine(g, s); len(same) > 0 {
				v = fail("the same machine as "+strings.Join(same, ", "), "a separate machine",
					"correct the addresses in the inventory: they lead to one machine")
			}
			out = append(out, findingsFor(s.host.Name, CheckMachineID, v)...)
		}
	}
	return out
}

func sameMachine(g []checkedHost, s checkedHost) []string {
	var names []string
	for _, o := range g {
		if o.host.Name != s.host.Name && o.facts.BootID != "" && o.facts.BootID == s.facts.BootID &&
			slices.Equal(o.facts.Addresses, s.facts.Addresses) {
			names = append(names, o.host.Name)
		}
	}
	return names
}

// decideProductUUIDs compares firmware IDs. Containers show their machine's ID. They
// are not clones, but one power failure stops them all.
func decideProductUUIDs(all []checkedHost) []Finding {
	var out []Finding
	containers := func(s checkedHost) string {
		if s.facts.Container == "" {
			return ""
		}
		return s.facts.BootID
	}
	for _, g := range groups(all, containers) {
		for _, s := range g {
			out = append(out, findingsFor(s.host.Name, CheckProductUUID, warn("a container on the same machine as "+joinUpTo(others(g, s), 4),
				"a separate machine", "fine for testing, but they all fail when that machine does"))...)
		}
	}
	machines := func(s checkedHost) string {
		if s.facts.Container != "" {
			return ""
		}
		return s.facts.ProductUUID
	}
	return append(out, duplicates(all, CheckProductUUID, "a unique product UUID",
		"give the cloned machine a new UUID in its hypervisor", machines)...)
}

// decideCAs finds hosts of this cluster with different CAs. Their components would
// never trust each other.
func decideCAs(all []checkedHost) []Finding {
	holders := map[string][]string{}
	var mine []checkedHost
	for _, s := range all {
		if s.ours() && s.facts.CA != "" && !s.leftBehind() && !s.rotates() {
			mine = append(mine, s)
			holders[s.facts.CA] = append(holders[s.facts.CA], s.host.Name)
		}
	}
	if len(holders) < 2 {
		return nil
	}
	var out []Finding
	for _, s := range mine {
		seen := fmt.Sprintf("CA %s on %s", s.facts.CA[:12], strings.Join(holders[s.facts.CA], ", "))
		out = append(out, findingsFor(s.host.Name, CheckClusterCA, fail(seen, "one CA on all hosts of the cluster",
			"find out which CA is the cluster's; reset the hosts with the other"))...)
	}
	return out
}

// decidePodNetwork checks that flannel's host-gw can work. It makes each node the
// gateway for its pods, so all nodes must share a link.
func decidePodNetwork(all []checkedHost) []Finding {
	var out []Finding
	for _, s := range all {
		if !s.node() || !flannel(s.cluster) || vxlan(s.cluster) {
			continue
		}
		i := slices.IndexFunc(s.facts.Addresses, func(a hostfacts.Address) bool { return a.Prefix.Addr() == internal(s.host) })
		if i < 0 {
			continue // the InternalAddress check reports it
		}
		link := s.facts.Addresses[i].Prefix.Masked()
		var beyond []string
		for _, o := range all {
			if o.node() && !link.Contains(internal(o.host)) {
				beyond = append(beyond, o.host.Name)
			}
		}
		v := ok("all nodes are in %s", link)
		if len(beyond) > 0 {
			v = fail(joinUpTo(beyond, 4)+" not in "+link.String(), "all nodes on one layer-2 network, for flannel's host-gw",
				"set spec.network.cni.backend: vxlan")
		}
		out = append(out, findingsFor(s.host.Name, CheckPodNetwork, v)...)
	}
	return out
}

// Beyond clockWarn certificates and leases begin to disagree; beyond
// clockRefuse a fresh certificate may not be valid yet.
const (
	clockWarn   = 500 * time.Millisecond
	clockRefuse = 60 * time.Second
)

func decideClocks(all []checkedHost) []Finding {
	// When the hosts agree with each other, the operator's clock is the odd one.
	fix := "run a time service (systemd-timesyncd, chrony) on the host"
	if len(all) > 1 && spread(all) < clockWarn {
		fix = "the hosts agree with each other: set the clock of the machine that runs ha-install"
	}
	var out []Finding
	usual := medianOffset(all)
	for _, s := range all {
		off, within := s.facts.ClockOffset, s.facts.ClockError
		seen := fmt.Sprintf("%+.3f s from this machine's clock, ± %.3f s", off.Seconds(), within.Seconds())
		v := ok("%s", seen)
		switch sure := off.Abs() - within; {
		case s.opt.Repair && (off-usual).Abs()-within > clockRefuse:
			v = fail(fmt.Sprintf("%+.3f s from the other hosts' clocks, ± %.3f s", (off-usual).Seconds(), within.Seconds()), "within 60 s", fix)
		case !s.opt.Repair && sure > clockRefuse:
			v = fail(seen, "within 60 s", fix)
		case sure > clockWarn:
			v = warn(seen, "within 0.5 s", fix)
		}
		out = append(out, findingsFor(s.host.Name, CheckClock, v)...)
	}
	return out
}

// medianOffset prefers this machine's side if the hosts are split evenly.
func medianOffset(all []checkedHost) time.Duration {
	if len(all) == 0 {
		return 0
	}
	var offsets []time.Duration
	for _, s := range all {
		offsets = append(offsets, s.facts.ClockOffset)
	}
	slices.Sort(offsets)
	low, high := offsets[(len(all)-1)/2], offsets[len(all)/2]
	if low.Abs() < high.Abs() {
		return low
	}
	return high
}

func spread(all []checkedHost) time.Duration {
	low, high := all[0].facts.ClockOffset, all[0].facts.ClockOffset
	for _, s := range all {
		low, high = min(low, s.facts.ClockOffset), max(high, s.facts.ClockOffset)
	}
	return high - low
}
