package hostlist

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// lister reads spec.hostsFrom for the inventory in a file, and keeps the whole list in read.
func lister(inventoryFile string, read *List, noGuess bool) inventory.Lister {
	return func(name string) ([]inventory.ListedHost, error) {
		base := filepath.Dir(inventoryFile)
		if below, inHome := strings.CutPrefix(name, "~/"); inHome {
			home, err := os.UserHomeDir()
			if err != nil {
				return nil, err
			}
			name = filepath.Join(home, below)
		} else if !filepath.IsAbs(name) {
			name = filepath.Join(base, name)
		}
		s, err := Open(name, base)
		if err != nil {
			return nil, err
		}
		s.noGuess, s.eachRun = noGuess, true
		s.work = "." // an inventory must mean the same in every working directory
		l, err := Parse(s)
		if err != nil {
			return nil, err
		}
		*read = *l
		return l.Hosts, nil
	}
}

// ParseInventory is inventory.Parse with spec.hostsFrom. The warnings also say what it left out of that file.
func ParseInventory(file string, data []byte) (*inventory.Cluster, []inventory.Issue, error) {
	var l List
	// If the inventory has masters without a guess, a group called servers has other machines. apply must not join them.
	c, warnings, err := inventory.ParseWith(file, data, lister(file, &l, true))
	if bad, is := errors.AsType[*inventory.Errors](err); is && bad.Read != nil && bad.Read.Spec.HostsFrom != "" && len(bad.Read.ControlPlanes()) == 0 {
		l = List{}
		c, warnings, err = inventory.ParseWith(file, data, lister(file, &l, false))
	}
	if warnings = append(warnings, l.Notes...); err == nil {
		warnings = append(warnings, l.notIn(c)...)
	}
	return c, strictyaml.Sorted(warnings), err
}

// notIn warns of what init would have written, and the inventory does not say itself.
func (l *List) notIn(c *inventory.Cluster) (warnings []inventory.Issue) {
	warn := func(message string, names []string, hint string) {
		if slices.Sort(names); len(names) > 0 {
			issue := c.Issue("spec.hostsFrom", message+": "+strings.Join(slices.Compact(names), ", "), hint)
			issue.Warning = true
			warnings = append(warnings, issue)
		}
	}
	var fields, groups []string
	compare := func(field string, listed any, own ...any) {
		if !slices.Contains(append(own, "", 0, false), listed) {
			fields = append(fields, field)
		}
	}
	spec := c.Spec
	compare("metadata.name", l.name, c.Metadata.Name)
	compare("spec.kubernetes.version", l.version, spec.Kubernetes.Version)
	compare("spec.endpoint.host", l.endpoint.Host, spec.Endpoint.Host, spec.LoadBalancer.VIP)
	compare("spec.endpoint.port", l.endpoint.Port, spec.Endpoint.Port)
	compare("spec.network.podCIDR", l.network.PodCIDR, spec.Network.PodCIDR)
	compare("spec.network.serviceCIDR", l.network.ServiceCIDR, spec.Network.ServiceCIDR)
	compare("spec.network.dnsDomain", l.network.DNSDomain, spec.Network.DNSDomain)
	compare("spec.network.cni.plugin", string(l.network.CNI.Plugin), string(spec.Network.CNI.Plugin))
	compare("spec.network.cni.cilium.kubeProxyReplacement", l.network.CNI.WithoutKubeProxy(), spec.Network.CNI.WithoutKubeProxy())
	server, _ := spec.Kubeadm.ClusterConfiguration["apiServer"].(map[string]any)
	names, _ := server["certSANs"].([]any)
	for _, name := range l.certSANs {
		compare("spec.kubeadm.clusterConfiguration.apiServer.certSANs", name, append(slices.Clone(names), spec.Endpoint.Host)...)
	}
	warn(fmt.Sprintf("only hosts are read, and %s has other values for", spec.HostsFrom), fields, "the inventory's values count")
	hosts, _, _ := l.grouped()
	for _, listed := range hosts {
		if h, _ := c.HostByName(listed.Name); listed.Group != "" && h.Group == "" && !slices.Contains(c.GroupNames(), listed.Group) {
			groups = append(groups, listed.Group)
		}
	}
	warn("groups that spec.groups lacks are not carried over", groups, "to use one, add its name there")
	return warnings
}
