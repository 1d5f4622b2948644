package hostfacts

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Neighbour is an entry of the host's ARP or NDP table.
type Neighbour struct {
	Address netip.Addr
	MAC     string        // "" if nobody has answered
	State   string        // as ip(8) prints it: "REACHABLE", "DELAY", "FAILED", ...
	Age     time.Duration // since it last answered, in whole seconds
}

// DisabledModule is a line of modprobe's configuration that keeps a module from loading.
type DisabledModule struct {
	Name, File string
}

// surroundingsLine parses the keys about the host's networks, and about other software that acts on it.
func (f *Facts) surroundingsLine(key, value string) {
	fields := strings.Fields(value)
	if len(fields) == 0 {
		return
	}
	after := func(word string) string {
		if i := slices.Index(fields, word); i >= 0 && i+1 < len(fields) {
			return fields[i+1]
		}
		return ""
	}
	switch key {
	case "routed", "routed6": // "10.1.0.0/16 via 192.0.2.1 dev eth0"
		text := fields[0]
		if single, err := netip.ParseAddr(text); err == nil {
			text = netip.PrefixFrom(single, single.BitLen()).String()
		} else if text == "default" && key == "routed6" {
			text = "::/0"
		}
		if to, err := netip.ParsePrefix(text); err == nil {
			f.Routes = append(f.Routes, Address{Interface: after("dev"), Prefix: to})
		}
	case "neighbour": // "192.0.2.1 dev eth0 lladdr 02:00:00:00:00:01 used 9/7/7 probes 1 REACHABLE"
		if a, err := netip.ParseAddr(fields[0]); err == nil {
			var used, confirmed int
			_, _ = fmt.Sscanf(after("used"), "%d/%d", &used, &confirmed) // without them, the entry counts as new
			f.Neighbours = append(f.Neighbours, Neighbour{Address: a, MAC: after("lladdr"), State: fields[len(fields)-1], Age: time.Duration(confirmed) * time.Second})
		}
	case "advertised":
		f.Advertised = append(f.Advertised, value)
	case "ipv6_setting":
		if s := strings.SplitN(value, " ", 3); len(s) == 3 {
			f.IPv6SysctlFiles = append(f.IPv6SysctlFiles, Sysctl{File: s[0], Key: s[1], Value: s[2]})
		}
	case "module_off":
		if s := strings.SplitN(value, " ", 2); len(s) == 2 {
			f.DisabledModules = append(f.DisabledModules, DisabledModule{Name: strings.ReplaceAll(s[0], "-", "_"), File: s[1]})
		}
	case "kernel_release":
		f.KernelRelease = value
	case "kernel_package":
		if len(fields) == 1 { // not "package kernel-core is not installed"
			f.KernelPackages = append(f.KernelPackages, value)
		}
	case "vmxnet3":
		f.VMXNet3 = append(f.VMXNet3, value)
	case "service":
		f.Services = append(f.Services, value)
	case "fapolicyd_rule":
		f.FapolicydRules = append(f.FapolicydRules, value)
	case "hosts_rewritten":
		f.HostsRewritten = true
	case "name_in_hosts":
		f.NameInHosts = true
	}
}
