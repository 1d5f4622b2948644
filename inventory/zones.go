package inventory

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/validate/content"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// ZoneNames lists the hosts' zones, sorted.
func (c *Cluster) ZoneNames() []string {
	var names []string
	for _, h := range c.Spec.Hosts {
		if h.Zone != "" {
			names = append(names, h.Zone)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ZoneByHost returns the zone of each host that has one.
func (c *Cluster) ZoneByHost() map[string]string {
	zones := map[string]string{}
	for _, h := range c.Spec.Hosts {
		if h.Zone != "" {
			zones[h.Name] = h.Zone
		}
	}
	return zones
}

// labelZones gives each Node its zone as a label, unless it has that label.
func (v *validator) labelZones() {
	for i := range v.c.Spec.Hosts {
		h := &v.c.Spec.Hosts[i]
		if _, has := h.Labels[corev1.LabelTopologyZone]; !has && validZone(h.Zone) && h.Role != RoleLoadBalancer {
			labels := map[string]string{corev1.LabelTopologyZone: h.Zone}
			maps.Copy(labels, h.Labels) // other hosts may share that map
			h.Labels = labels
		}
	}
}

func validZone(name string) bool { return name != "" && len(content.IsLabelValue(name)) == 0 }

// zone validates the zone of a host or a group.
func (v *validator) zone(path string, h Host) {
	label, labelled := h.Labels[corev1.LabelTopologyZone]
	switch at := path + ".zone"; {
	case h.Zone == "" && !v.Given(at), v.HasError(at):
	case !validZone(h.Zone):
		v.err(at, strictyaml.Quote(h.Zone)+" is not a valid zone", `want at most 63 of letters, digits, "-", "_", ".", beginning and ending with a letter or digit`)
	case labelled && label != h.Zone:
		v.err(at, strictyaml.Quote(h.Zone)+" contradicts the label "+corev1.LabelTopologyZone+": "+strictyaml.Quote(label), "remove the label; the zone sets it")
	}
}

// zones wants a zone on all masters and balancers once any host has one. Nobody could say otherwise
// what the loss of a zone costs.
func (v *validator) zones() {
	first := slices.IndexFunc(v.c.Spec.Hosts, func(h Host) bool { return h.Zone != "" })
	if first < 0 {
		return
	}
	for i, h := range v.c.Spec.Hosts {
		if at := hostPath(i) + ".zone"; h.Zone == "" && (h.Role == RoleControlPlane || h.Role == RoleLoadBalancer) && !v.HasError(at) {
			v.err(at, "missing, although "+v.line(hostPath(first)+".zone")+" is set", "give every master and balancer a zone, or no host")
		}
	}
}
