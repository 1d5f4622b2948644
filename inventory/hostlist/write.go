package hostlist

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

// Inventory writes an inventory with what the list says. The remarks name what it chose by itself.
// It never makes an address up, so the inventory may need more before it is valid.
func (l *List) Inventory() (text []byte, remarks []string) {
	w := &writer{}
	name, version := cmp.Or(l.name, "my-cluster"), cmp.Or(l.version, inventory.TestedVersions[len(inventory.TestedVersions)-1])
	if l.name == "" {
		remarks = append(remarks, "the file does not name the cluster, so metadata.name is "+name)
	}
	if l.version == "" {
		remarks = append(remarks, "spec.kubernetes.version is "+version+", the newest tested release")
	}
	fmt.Fprintf(w, "# Written by ha-install init from %s.\n# ha-install explain describes every field.\n", l.Format)
	fmt.Fprintf(w, "apiVersion: %s\nkind: %s\nmetadata:\n  name: %s\nspec:\n  kubernetes:\n    version: %s\n", inventory.APIVersion, inventory.Kind, quoted(name), version)
	if w.WriteString("  endpoint:\n"); l.endpoint.Host == "" {
		w.WriteString("    host: # an unused IP address in the hosts' network, or the address of your own balancer\n")
	}
	w.text("    host", l.endpoint.Host)
	w.number("    port", l.endpoint.Port)
	fmt.Fprintf(w, "  loadBalancer:\n    mode: %s\n", l.balancerMode())
	hosts, groups, more := l.grouped()
	w.ssh("  ", hoistSSH(hosts))
	w.section("  groups", func() {
		for _, name := range groups {
			members := slices.DeleteFunc(slices.Clone(hosts), func(h *inventory.Host) bool { return h.Group != name })
			w.text("    - name", name)
			w.settings(hoist(members))
		}
	})
	w.WriteString("  hosts:\n")
	for _, h := range hosts {
		w.text("    - name", h.Name)
		w.text("      address", h.Address)
		w.text("      internalAddress", h.InternalAddress)
		w.text("      role", string(h.Role))
		w.text("      group", h.Group)
		w.settings(*h)
	}
	w.section("  network", func() {
		w.text("    podCIDR", l.network.PodCIDR)
		w.text("    serviceCIDR", l.network.ServiceCIDR)
		w.text("    dnsDomain", l.network.DNSDomain)
		w.section("    cni", func() {
			w.text("      plugin", string(l.network.CNI.Plugin))
			if l.network.CNI.WithoutKubeProxy() {
				w.WriteString("      cilium:\n        kubeProxyReplacement: true\n")
			}
		})
	})
	w.WriteString("  certificates:\n    autoRenew: true\n")
	if len(l.certSANs) > 0 {
		w.WriteString("  kubeadm:\n    clusterConfiguration:\n      apiServer:\n")
		w.list("        certSANs", l.certSANs)
	}
	return w.Bytes(), append(remarks, more...)
}

func (l *List) balancerMode() inventory.BalancerMode {
	switch {
	case slices.ContainsFunc(l.Hosts, func(h inventory.ListedHost) bool { return h.Role == inventory.RoleLoadBalancer }):
		return inventory.BalancerDedicated
	case l.ownBalancer:
		return inventory.BalancerExternal
	}
	return inventory.BalancerMasters
}

// grouped returns copies of the hosts, each in the first of its pools, and the names of those pools.
// A group that has all hosts tells none apart.
func (l *List) grouped() (hosts []*inventory.Host, groups, remarks []string) {
	members := map[string]int{}
	for _, listed := range l.Hosts {
		for _, name := range listed.Groups {
			members[name]++
		}
	}
	further, whole := map[string]bool{}, map[string]bool{}
	for _, listed := range l.Hosts {
		h := listed.Host
		h.Labels = maps.Clone(h.Labels)
		for _, name := range listed.Groups {
			switch {
			case l.Format == Ansible && !isPool(name):
			case members[name] == len(l.Hosts):
				whole[name] = true
			case h.Group != "":
				further[name] = true
			default:
				if h.Group = name; !slices.Contains(groups, name) {
					groups = append(groups, name)
				}
			}
		}
		hosts = append(hosts, &h)
	}
	if len(further) > 0 {
		remarks = append(remarks, "a host has one group, so hosts that have another are not in these: "+strings.Join(slices.Sorted(maps.Keys(further)), ", "))
	}
	if len(whole) > 0 {
		remarks = append(remarks, "groups that have every host are left out: "+strings.Join(slices.Sorted(maps.Keys(whole)), ", "))
	}
	return hosts, groups, remarks
}

// shared takes a field away from the hosts if they all have the same value, and returns that.
func shared[T any](hosts []*inventory.Host, field func(*inventory.Host) *T) (common T) {
	if slices.ContainsFunc(hosts, func(h *inventory.Host) bool { return !reflect.DeepEqual(*field(h), *field(hosts[0])) }) {
		return common
	}
	first := *field(hosts[0])
	for _, h := range hosts {
		*field(h) = common
	}
	return first
}

func hoistSSH(hosts []*inventory.Host) inventory.SSH {
	return inventory.SSH{
		User:          shared(hosts, func(h *inventory.Host) *string { return &h.SSH.User }),
		Port:          shared(hosts, func(h *inventory.Host) *int { return &h.SSH.Port }),
		IdentityFiles: shared(hosts, func(h *inventory.Host) *[]string { return &h.SSH.IdentityFiles }),
		Bastion:       shared(hosts, func(h *inventory.Host) **inventory.Bastion { return &h.SSH.Bastion }),
	}
}

// hoist moves the settings that all hosts share to the result.
func hoist(hosts []*inventory.Host) inventory.Host {
	return inventory.Host{
		Labels: shared(hosts, func(h *inventory.Host) *map[string]string { return &h.Labels }),
		Taints: shared(hosts, func(h *inventory.Host) *[]inventory.Taint { return &h.Taints }),
		SSH:    hoistSSH(hosts),
	}
}

// writer writes YAML in the order in which people read it. Keys include their indentation, and empty
// values are left out.
type writer struct{ bytes.Buffer }

func (w *writer) text(key, text string) {
	if text != "" {
		fmt.Fprintf(w, "%s: %s\n", key, quoted(text))
	}
}

func (w *writer) number(key string, n int) {
	if n != 0 {
		fmt.Fprintf(w, "%s: %d\n", key, n)
	}
}

func (w *writer) list(key string, items []string) {
	var all []string
	for _, item := range items {
		all = append(all, quoted(item))
	}
	if len(all) > 0 {
		fmt.Fprintf(w, "%s: [%s]\n", key, strings.Join(all, ", "))
	}
}

func (w *writer) section(key string, content func()) {
	before := w.Len()
	w.WriteString(key + ":\n")
	if content(); w.Len() == before+len(key+":\n") {
		w.Truncate(before)
	}
}

// settings writes what hosts and groups have in common, inside an item of their list.
func (w *writer) settings(h inventory.Host) {
	w.section("      labels", func() {
		for _, key := range slices.Sorted(maps.Keys(h.Labels)) {
			fmt.Fprintf(w, "        %s: %s\n", quoted(key), quoted(h.Labels[key]))
		}
	})
	if h.Taints != nil && len(h.Taints) == 0 {
		w.WriteString("      taints: []\n")
	}
	w.section("      taints", func() {
		for _, t := range h.Taints {
			w.text("        - key", t.Key)
			w.text("          value", t.Value)
			w.text("          effect", t.Effect)
		}
	})
	w.ssh("      ", h.SSH)
}

func (w *writer) ssh(indent string, s inventory.SSH) {
	w.section(indent+"ssh", func() {
		w.text(indent+"  user", s.User)
		w.number(indent+"  port", s.Port)
		w.list(indent+"  identityFiles", s.IdentityFiles)
		w.list(indent+"  hostKeys", s.HostKeys)
		if b := s.Bastion; b != nil {
			w.WriteString(indent + "  bastion:\n")
			w.text(indent+"    address", b.Address)
			w.text(indent+"    user", b.User)
			w.number(indent+"    port", b.Port)
			w.list(indent+"    identityFiles", b.IdentityFiles)
			w.list(indent+"    hostKeys", b.HostKeys)
		}
	})
}

var (
	// alwaysText matches words, paths and IPv4 addresses.
	alwaysText = regexp.MustCompile(`^(?:(?:[A-Za-z/]|~/)[\w./-]*|[0-9]+(?:\.[0-9]+){3}(?:/[0-9]+)?)$`)
	yamlWords  = []string{"y", "n", "yes", "no", "on", "off", "true", "false", "null"}
)

// quoted returns YAML that every parser reads as this text.
func quoted(text string) string {
	if alwaysText.MatchString(text) && !slices.Contains(yamlWords, strings.ToLower(text)) {
		return text
	}
	return strconv.Quote(text)
}
