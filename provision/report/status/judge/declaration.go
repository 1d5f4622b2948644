package judge

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/templates"
)

// inMotion reports whether the inventory describes another cluster, or an interrupted run has changed a part of it.
func inMotion(found gatekeeper.Found) bool {
	return slices.ContainsFunc(found.Findings, func(f gatekeeper.Finding) bool { return f.State < gatekeeper.Reboot })
}

// Certain drops the gaps that unfinished work or another inventory may explain.
func Certain(gaps []declared.Gap, found gatekeeper.Found) []declared.Gap {
	return slices.DeleteFunc(slices.Clone(gaps), func(g declared.Gap) bool {
		return g.Kind != declared.UnitKind && inMotion(found) || !g.Vital && found.Superseded != nil || g.Edited && len(found.Findings) > 0
	})
}

// declaration warns of what works now, and would not outlast a boot or an upgrade.
func (c *evaluation) declaration() {
	if c.st.LacksKubeProxy {
		c.warn("%s", kubeProxyDeleted)
	}
	c.ChangedFiles = map[string][]declared.Gap{}
	hosts := map[string][]string{} // by text
	for _, h := range c.st.Hosts {
		if h.SSH != facts.OK || c.st.OutOfService(h.Name) || len(c.st.Running) > 0 {
			continue
		}
		for _, g := range Certain(h.Gaps, c.st.Found) {
			switch {
			case c.keepsMastersOut(g):
			case c.st.Explains(h, g):
				c.problem("%s: %s", h.Name, g.Text)
				c.ChangedFiles[h.Name] = append(c.ChangedFiles[h.Name], g)
			case !g.Dormant:
				hosts[g.String()] = append(hosts[g.String()], h.Name)
			}
		}
		for _, f := range h.BootFaults {
			hosts[f.String()] = append(hosts[f.String()], h.Name)
		}
		if slices.Contains(c.st.Found.Moved, h.Name) || h.NodeFacts.OtherAddress != "" { // its former address is no edit
			continue
		}
		if m, _ := c.st.Member(h.Name); h.Role == inventory.RoleControlPlane && m.Role == quorum.NoRole && c.st.Quorum.State.HasQuorum() {
			continue // its join writes its files anew, and the cluster may have changed since its last try
		}
		for _, text := range c.undoneByUpgrade(h.Edits) {
			hosts[text] = append(hosts[text], h.Name)
		}
	}
	c.Warnings = append(c.Warnings, c.undoneByUpgrade(c.st.Edits)...)
	c.warnOfHosts(hosts)
}

// warnOfHosts takes the names of hosts by the text of their warning. Many hosts share one line.
func (c *evaluation) warnOfHosts(hosts map[string][]string) {
	for _, text := range slices.Sorted(maps.Keys(hosts)) {
		names := hosts[text]
		if len(names) > facts.FewHosts {
			names = []string{fmt.Sprintf("%s and %d more hosts", strings.Join(names[:facts.FewHosts-1], ", "), len(names)-facts.FewHosts+1)}
		}
		for _, name := range names {
			c.warn("%s: %s", name, text)
		}
	}
}

// keepsMastersOut reports whether a balancer's file may differ on purpose: recover writes it without the
// masters that are no members, and the run that joins them writes it again.
func (c *evaluation) keepsMastersOut(g declared.Gap) bool {
	if !g.Edited || g.Name != templates.HAProxyConfigPath && g.Name != templates.KeepalivedPath {
		return false
	}
	return slices.ContainsFunc(c.st.Hosts, func(h facts.Host) bool {
		m, _ := c.st.Member(h.Name)
		return h.Role == inventory.RoleControlPlane && m.Role == quorum.NoRole
	})
}

func (c *evaluation) undoneByUpgrade(edits []drift.Finding) (texts []string) {
	if inMotion(c.st.Found) || c.st.Found.Superseded != nil {
		return nil
	}
	for _, f := range edits {
		texts = append(texts, f.String()+"; to drop them, run ha-install upgrade --accept-config INVENTORY")
	}
	return texts
}

// kubeProxyDeleted is a warning, because the user may run another proxy.
const kubeProxyDeleted = "the DaemonSet of kube-proxy is missing, so Services no longer follow their pods. If you have another proxy, delete the ConfigMap kube-proxy too; " +
	"otherwise run on a master as root: kubeadm init phase addon kube-proxy --config $(ls " + layout.SettingsFile + " 2>/dev/null || echo " + kubehost.InitConfig + ")"
