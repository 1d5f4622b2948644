package facts

import (
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/templates"
)

// decisive has the beginnings of the paths that can keep a component from working. A kubelet also needs its runtime and its network.
var decisive = map[diagnose.Component][]string{
	diagnose.Containerd: {templates.ContainerdConfigPath, "/etc/systemd/system/containerd."},
	diagnose.Kubelet:    {templates.ContainerdConfigPath, "/etc/systemd/system/containerd.", "/etc/systemd/system/kubelet.", templates.CNIConfigDir},
	diagnose.APIServer:  {"/etc/kubernetes/"},
	diagnose.HAProxy:    {"/etc/haproxy/", "/etc/systemd/system/haproxy."},
	diagnose.Keepalived: {"/etc/keepalived/", "/etc/systemd/system/keepalived."},
}

// Explains reports whether a gap is a file that apply writes, and that a failing component of the host depends on.
func (st *Cluster) Explains(h Host, g declared.Gap) bool {
	if g.Kind != declared.FileKind || !g.ByApply() || g.Dormant && (!g.Edited || h.Files.NoNode && h.Role != inventory.RoleLoadBalancer) {
		return false
	}
	return slices.ContainsFunc(AllComponents, func(c diagnose.Component) bool {
		needs := slices.ContainsFunc(decisive[c], func(prefix string) bool { return strings.HasPrefix(g.Name, prefix) })
		return needs && st.failsByItself(h, c)
	})
}

// failsByItself leaves out the symptoms that another host may cause, and a unit that somebody has stopped.
func (st *Cluster) failsByItself(h Host, c diagnose.Component) bool {
	switch f := h.Finding(c); {
	case st.Symptom(h, c) == "":
		return false
	case c == diagnose.Kubelet && f.Running:
		return h.NodeFacts.ReportsFault || h.Kubelet != OK
	case c.IsPod():
		return f.Crashing && f.Kind != diagnose.Dependency
	default:
		return f.Crashing
	}
}
