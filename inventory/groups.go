package inventory

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/validate/content"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// Group holds settings that several hosts share.
type Group struct {
	// The name by which hosts join the group, such as gpu.
	Name string `json:"name"`
	// The zone of the group's hosts, unless they have their own. Default: none.
	Zone string `json:"zone,omitempty"`
	// Labels of the group's Nodes. A host's own label of the same key overrides one. Default: none.
	Labels map[string]string `json:"labels,omitempty"`
	// Taints of the group's Nodes. A host's own list replaces this one. Default: none on a worker, and the
	// usual NoSchedule taint on a master.
	Taints []Taint `json:"taints,omitempty"`
	// Further command-line flags of the group's kubelets. A host's own flag of the same name overrides one.
	// Default: none.
	KubeletArgs []Arg `json:"kubeletArgs,omitempty"`
	// Fields that are merged, key by key, over spec.kubeadm.kubeletConfiguration for the group's kubelets.
	// Default: none.
	KubeletConfiguration map[string]any `json:"kubeletConfiguration,omitempty"`
	// Settings that are merged, key by key, over spec.containerd for the group's nodes. Default: none.
	Containerd map[string]any `json:"containerd,omitempty"`
	// System packages of the group's hosts, beside those of spec.packages. Default: none.
	Packages []string `json:"packages,omitempty"`
	// How ha-install logs in to the group's hosts. A field that you leave out here comes from spec.ssh.
	SSH SSH `json:"ssh,omitempty"`
}

func (g Group) settings() Host {
	return Host{Zone: g.Zone, Labels: g.Labels, Taints: g.Taints, KubeletArgs: g.KubeletArgs, KubeletConfiguration: g.KubeletConfiguration, Containerd: g.Containerd, Packages: g.Packages, SSH: g.SSH}
}

// GroupNames lists the names of the groups, in the file's order.
func (c *Cluster) GroupNames() []string {
	var names []string
	for _, g := range c.Spec.Groups {
		names = append(names, g.Name)
	}
	return names
}

// For returns the inventory as it applies to one node: with the kubelet and containerd settings of
// that host in place of the common ones. Its issues point to the host or group that has the setting.
func (c *Cluster) For(h Host) *Cluster {
	if len(h.KubeletConfiguration)+len(h.Containerd) == 0 {
		return c
	}
	own := *c
	own.Spec.Kubeadm.KubeletConfiguration = overlay(c.Spec.Kubeadm.KubeletConfiguration, h.KubeletConfiguration, "", nil)
	own.Spec.Containerd = overlay(c.Spec.Containerd, h.Containerd, "", nil)
	if i := slices.IndexFunc(c.Spec.Hosts, func(o Host) bool { return o.Name == h.Name }); i >= 0 {
		own.node = hostPath(i)
	}
	return &own
}

// NodeVariants returns For of one host for each distinct set of own kubelet and containerd settings.
func (c *Cluster) NodeVariants() []*Cluster {
	var seen []Host
	var variants []*Cluster
	for _, h := range c.Nodes() {
		same := func(o Host) bool {
			return reflect.DeepEqual(o.KubeletConfiguration, h.KubeletConfiguration) && reflect.DeepEqual(o.Containerd, h.Containerd)
		}
		if len(h.KubeletConfiguration)+len(h.Containerd) > 0 && !slices.ContainsFunc(seen, same) {
			seen, variants = append(seen, h), append(variants, c.For(h))
		}
	}
	return variants
}

// nodePath translates a path of a common section to that of the node, if the node's setting is closer to it.
func (c *Cluster) nodePath(path string) string {
	for common, own := range map[string]string{"spec.containerd": ".containerd", "spec.kubeadm.kubeletConfiguration": ".kubeletConfiguration"} {
		if rest, in := strings.CutPrefix(path, common); in && c.node != "" && c.source.Unwritten(c.node+own+rest) <= c.source.Unwritten(path) {
			return c.node + own + rest
		}
	}
	return path
}

// overlay merges own over base, key by key. An empty value changes nothing. It calls kept, unless that
// is nil, with the path of each value that comes from base.
func overlay(base, own map[string]any, path string, kept func(path string)) map[string]any {
	if len(base)+len(own) == 0 {
		return own
	}
	merged := map[string]any{}
	for key, value := range base {
		if merged[key] = value; own[key] == nil && kept != nil {
			kept(strictyaml.Child(path, key))
		}
	}
	for key, value := range own {
		if section, is := value.(map[string]any); is {
			below, _ := base[key].(map[string]any)
			value = overlay(below, section, strictyaml.Child(path, key), kept)
		}
		if value != nil {
			merged[key] = value
		}
	}
	return merged
}

// joinGroups gives each host the settings of its group.
func (v *validator) joinGroups() {
	names := v.c.GroupNames()
	for i := range v.c.Spec.Hosts {
		h, at := &v.c.Spec.Hosts[i], hostPath(i)
		h.KubeletConfiguration, h.Containerd = overlay(nil, h.KubeletConfiguration, "", nil), overlay(nil, h.Containerd, "", nil) // drops empty values
		switch n := slices.Index(names, h.Group); {
		case h.Group == "" && !v.Given(at+".group"):
		case len(names) == 0:
			v.err(at+".group", "the inventory has no groups", "define "+strictyaml.Quote(h.Group)+" in spec.groups")
		case n < 0:
			oneOf(v, at+".group", h.Group, names...)
		case h.Role == RoleLoadBalancer: // it is not a Node
			from := inheritance{v.Source, at, groupPath(n)}
			from.ssh(&h.SSH, v.c.Spec.Groups[n].SSH)
			inherit(from, ".zone", &h.Zone, v.c.Spec.Groups[n].Zone)
		default:
			inheritance{v.Source, at, groupPath(n)}.host(h, v.c.Spec.Groups[n].settings())
		}
	}
}

func hostPath(i int) string  { return fmt.Sprintf("spec.hosts[%d]", i) }
func groupPath(i int) string { return fmt.Sprintf("spec.groups[%d]", i) }

// inheritance gives the host at a path the values that it lacks, and records where they were written.
type inheritance struct {
	source   *strictyaml.Source
	at, from string
}

func (n inheritance) took(field string) { n.source.Alias(n.at+field, n.from+field) }

func inherit[T comparable](n inheritance, field string, own *T, from T) {
	if zero := *new(T); *own == zero && from != zero && !n.source.Given(n.at+field) {
		*own = from
		n.took(field)
	}
}

func inheritList[T any](n inheritance, field string, own *[]T, from []T) {
	if *own == nil && from != nil {
		*own = slices.Clone(from)
		n.took(field)
	}
}

func (n inheritance) host(h *Host, from Host) {
	if len(from.Labels) > 0 {
		labels := maps.Clone(from.Labels)
		for key := range from.Labels {
			if _, own := h.Labels[key]; !own {
				n.took(strictyaml.Child(".labels", key))
			}
		}
		maps.Copy(labels, h.Labels)
		h.Labels = labels
	}
	inherit(n, ".zone", &h.Zone, from.Zone)
	inheritList(n, ".taints", &h.Taints, from.Taints)
	own := h.KubeletArgs
	for i, arg := range from.KubeletArgs {
		if !slices.ContainsFunc(own, func(o Arg) bool { return o.Name == arg.Name }) {
			n.source.Alias(fmt.Sprintf("%s.kubeletArgs[%d]", n.at, len(h.KubeletArgs)), fmt.Sprintf("%s.kubeletArgs[%d]", n.from, i))
			h.KubeletArgs = append(slices.Clip(h.KubeletArgs), arg)
		}
	}
	h.KubeletConfiguration = overlay(from.KubeletConfiguration, h.KubeletConfiguration, ".kubeletConfiguration", n.took)
	h.Containerd = overlay(from.Containerd, h.Containerd, ".containerd", n.took)
	n.ssh(&h.SSH, from.SSH)
}

func (n inheritance) ssh(s *SSH, from SSH) {
	inherit(n, ".ssh.user", &s.User, from.User)
	inherit(n, ".ssh.port", &s.Port, from.Port)
	inherit(n, ".ssh.agent", &s.Agent, from.Agent)
	inherit(n, ".ssh.bastion", &s.Bastion, from.Bastion)
	inherit(n, ".ssh.sudo", &s.Sudo, from.Sudo)
	inherit(n, ".ssh.sudoPasswordFile", &s.SudoPasswordFile, from.SudoPasswordFile)
	inheritList(n, ".ssh.identityFiles", &s.IdentityFiles, from.IdentityFiles)
	inheritList(n, ".ssh.knownHosts", &s.KnownHosts, from.KnownHosts)
	inheritList(n, ".ssh.hostKeys", &s.HostKeys, from.HostKeys)
}

// ValidGroupName reports whether a group may have the name.
func ValidGroupName(name string) bool {
	return name != "" && len(content.IsLabelValue(name)) == 0
}

func (v *validator) groups() {
	names := v.c.GroupNames()
	for i, g := range v.c.Spec.Groups {
		at := groupPath(i)
		if v.HasError(at) {
			continue
		}
		switch first := slices.Index(names, g.Name); {
		case !v.required(at+".name", g.Name, "name the group; hosts join it by that name"):
		case !ValidGroupName(g.Name):
			v.err(at+".name", strictyaml.Quote(g.Name)+" is not a valid group name", `want at most 63 of letters, digits, "-", "_", ".", beginning and ending with a letter or digit`)
		case first < i:
			v.err(at+".name", "the same as "+v.line(groupPath(first)+".name"), "every group needs its own")
		}
		if v.Given(at + ".ssh.hostKeys") {
			v.err(at+".ssh.hostKeys", "host keys cannot be shared by a group", "move them to the hosts (spec.hosts[].ssh.hostKeys), or list files in knownHosts")
		}
		v.settings(at, g.settings())
	}
}

// settings validates what a host and a group have in common.
func (v *validator) settings(path string, h Host) {
	v.zone(path, h)
	v.labels(path+".labels", h.Labels)
	v.taints(path+".taints", h.Taints)
	v.kubeletArgs(path+".kubeletArgs", h.KubeletArgs)
	v.packages(path+".packages", h.Packages)
	v.ssh(path+".ssh", h.SSH, false)
	v.ownedFields(path+".kubeletConfiguration", h.KubeletConfiguration, slices.Concat(ownedKubelet, commonKubelet))
	v.ownedFields(path+".containerd", h.Containerd, ownedContainerd)
	if i := slices.IndexFunc(h.KubeletArgs, func(arg Arg) bool { return arg.Name == "config-dir" }); i >= 0 && len(h.KubeletConfiguration) > 0 {
		v.err(fmt.Sprintf("%s.kubeletArgs[%d].name", path, i), "config-dir is set by the installer for a host with its own kubeletConfiguration", "remove one of the two")
	}
}

// commonKubelet are fields that steps of the installer take to be the same on all nodes.
var commonKubelet = owned{
	{"serverTLSBootstrap", hintCommonKubelet},
	{"tlsCertFile", hintCommonKubelet},
	{"cgroupDriver", hintCommonKubelet},
}

const hintCommonKubelet = "to change it, set it for all nodes in spec.kubeadm.kubeletConfiguration"
