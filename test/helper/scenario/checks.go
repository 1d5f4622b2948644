package scenario

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
)

// Unfinished describes how the world differs from a completed apply, or returns "".
func Unfinished(w *sim.World, c *inventory.Cluster) string {
	wrong := append(UnequalSecrets(w, c), StaleLocalBalancers(w, c)...)
	var want []string
	for _, ih := range c.ControlPlanes() {
		want = append(want, ih.Name+" voter")
	}
	votes := w.Votes()
	slices.Sort(votes)
	if strings.Join(votes, ",") != strings.Join(want, ",") {
		wrong = append(wrong, fmt.Sprintf("members %q", votes))
	}
	for _, name := range w.API.Names("secrets") {
		if strings.Contains(name, "bootstrap-token") {
			wrong = append(wrong, "the token "+name+" is left")
		}
	}
	if out := w.Drained(); len(out) > 0 {
		wrong = append(wrong, fmt.Sprintf("still drained: %q", out))
	}
	for _, ih := range c.Spec.Hosts {
		if _, left := w.Host(ih.Name).Files[kubehost.DiscoveryFile]; left {
			wrong = append(wrong, ih.Name+" still has a token on its disk")
		}
	}
	return strings.Join(wrong, "; ")
}

// StaleLocalBalancers lists the nodes whose local balancer does not run with the masters of c and their CA.
func StaleLocalBalancers(w *sim.World, c *inventory.Cluster) (wrong []string) {
	if !c.BalancesLocally() {
		return nil
	}
	masters := inventory.HostNames(c.ControlPlanes())
	for _, ih := range c.Nodes() {
		h := w.Host(ih.Name)
		if has := h.LocalMasters(); !slices.Equal(has, masters) {
			wrong = append(wrong, fmt.Sprintf("the balancer of %s has %q", ih.Name, has))
		}
		if string(h.Files[templates.HAProxyCAPath].Content) != string(w.Host(masters[0]).Files[kubehost.PKIDir+"/ca.crt"].Content) {
			wrong = append(wrong, ih.Name+" does not trust the masters' CA")
		}
	}
	return wrong
}

// NotJoined is like Unfinished, but also reports missing Nodes.
func NotJoined(w *sim.World, c *inventory.Cluster) string {
	text := Unfinished(w, c)
	for _, ih := range c.Nodes() {
		if !slices.Contains(w.API.Names("nodes"), "/"+ih.Name) {
			text += "; no Node " + ih.Name
		}
	}
	return text
}

// NotUpgraded lists how the world differs from a completed upgrade to the version of c.
func NotUpgraded(w *sim.World, c *inventory.Cluster) []string {
	var wrong []string
	if text := Unfinished(w, c); text != "" {
		wrong = append(wrong, text)
	}
	for _, ih := range c.Nodes() {
		h := w.Host(ih.Name)
		if api, kubelet := h.Runs(); kubelet != c.Spec.Kubernetes.Version || api != c.Spec.Kubernetes.Version && ih.Role == inventory.RoleControlPlane {
			wrong = append(wrong, ih.Name+" runs "+api+" and kubelet "+kubelet)
		}
		if v := h.PackageVersions["runc"]; v != wantedPackage {
			wrong = append(wrong, ih.Name+" has runc "+v)
		}
		for p := range h.Files {
			if strings.HasSuffix(p, ".ha-install") || strings.Contains(p, "/staged/") {
				wrong = append(wrong, ih.Name+" still has "+p)
			}
		}
	}
	for _, ih := range c.Balancers() {
		if v := w.Host(ih.Name).PackageVersions["haproxy"]; v != wantedPackage {
			wrong = append(wrong, ih.Name+" has haproxy "+v)
		}
	}
	return wrong
}

// NotRestored describes how the world differs from a completed restore, or returns "".
func NotRestored(w *sim.World, c *inventory.Cluster) string {
	wrong := []string{Unfinished(w, c)}
	token, bump := w.Restored()
	if token == "" || !strings.HasSuffix(bump, "000000000") {
		wrong = append(wrong, fmt.Sprintf("the cluster is of the restore %q, bumped by %q", token, bump))
	}
	if foreign := w.Foreign(); len(foreign) > 0 {
		wrong = append(wrong, fmt.Sprintf("members of the old cluster run on %q", foreign))
	}
	for _, ih := range c.ControlPlanes() {
		h := w.Host(ih.Name)
		if note := string(h.Files[state.RestoreRecord.Path].Content); !strings.Contains(note, token) || !strings.Contains(note, `"done":true`) {
			wrong = append(wrong, ih.Name+": its note is "+note)
		}
		for p := range h.Files {
			if strings.HasPrefix(p, layout.RestoreDir+"/") || strings.HasPrefix(p, layout.ParkedManifestDir) || strings.HasPrefix(p, "/var/lib/etcd/restore-") {
				wrong = append(wrong, ih.Name+" still has "+p)
			}
		}
	}
	return strings.TrimLeft(strings.Join(wrong, "; "), "; ")
}

// NotRestoredOnTwo describes how the world differs from a restore completed without cp-3, or returns
// "".
func NotRestoredOnTwo(w *sim.World, token string) string {
	var wrong []string
	if now, _ := w.Restored(); now != token {
		wrong = append(wrong, fmt.Sprintf("the cluster is of restore %s, it was of %s", now, token))
	}
	if votes := w.Votes(); !slices.Equal(votes, []string{"cp-1 voter", "cp-2 voter", "cp-3 voter"}) {
		wrong = append(wrong, fmt.Sprintf("members %q", votes))
	}
	for _, name := range []string{"cp-1", "cp-2"} {
		h := w.Host(name)
		if note := string(h.Files[state.RestoreRecord.Path].Content); !strings.Contains(note, token) || !strings.Contains(note, `"done":true`) {
			wrong = append(wrong, name+": its note is "+note)
		}
		for _, c := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
			if _, there := h.Files["/etc/kubernetes/manifests/"+c+".yaml"]; !there {
				wrong = append(wrong, name+" has no "+c)
			}
		}
	}
	return strings.Join(wrong, "; ")
}

// NotRecovered describes how the world differs from a recovery from cp-1 alone, or returns "".
func NotRecovered(w *sim.World) string {
	var wrong []string
	if votes := w.Votes(); !slices.Equal(votes, []string{"cp-1 voter"}) {
		wrong = append(wrong, fmt.Sprintf("members %q", votes))
	}
	if note := string(w.Host("cp-1").Files[state.RestoreRecord.Path].Content); !strings.Contains(note, `"done":true`) || !strings.Contains(note, `"verb":"recover"`) {
		wrong = append(wrong, "the note is "+note)
	}
	for _, lb := range []string{"lb-1", "lb-2"} {
		if config := string(w.Host(lb).Files["/etc/haproxy/haproxy.cfg"].Content); strings.Contains(config, "server cp-2") || !strings.Contains(config, "server cp-1") {
			wrong = append(wrong, lb+" still sends clients to a master that is left out")
		}
	}
	return strings.Join(wrong, "; ")
}

// KeysAndData returns a host's files of etcd and of /etc/kubernetes, also those that were moved aside.
func KeysAndData(h *sim.Host) (found []string) {
	for p := range h.Files {
		if strings.HasPrefix(p, kubehost.EtcdDir) || strings.HasPrefix(p, templates.KubernetesDir) {
			found = append(found, p)
		}
	}
	return found
}

// NotReset describes what a reset left behind or wrongly deleted, or returns "".
func NotReset(w *sim.World, c *inventory.Cluster) string {
	var bad []string
	for _, ih := range c.Spec.Hosts {
		h := w.Host(ih.Name)
		kept := false
		for p := range h.Files {
			for _, gone := range []string{"/etc/kubernetes/", "/var/lib/etcd/", "/var/lib/kubelet/", layout.MarkerFile, templates.HAProxyConfigPath, templates.KeepalivedPath} {
				if strings.HasPrefix(p, gone) && !strings.Contains(p, ".ha-install-") {
					bad = append(bad, ih.Name+" still has "+p)
				}
			}
			if strings.Contains(p, ".ha-install-") {
				kept = kept || strings.HasPrefix(p, kubehost.EtcdDir)
			}
		}
		if ih.Role == inventory.RoleControlPlane && !kept && len(KeysAndData(h)) > 0 {
			bad = append(bad, ih.Name+": its keys were kept, but not etcd's data")
		}
		if h.Rules != 0 && ih.Role != inventory.RoleLoadBalancer {
			bad = append(bad, ih.Name+": packet filter rules are left")
		}
		for name, u := range h.Units {
			if name != "containerd.service" && name != "systemd-modules-load.service" && (u.Active || u.Enabled) {
				bad = append(bad, fmt.Sprintf("%s: %s is active %t, enabled %t", ih.Name, name, u.Active, u.Enabled))
			}
		}
	}
	return strings.Join(append(bad, w.Lost()...), "; ")
}

// SpaceNotFreed describes the alarms or unreclaimed space left after Full, or returns "".
func SpaceNotFreed(w *sim.World) string {
	if n := w.Alarms(); n > 0 {
		return fmt.Sprintf("%d alarms are left", n)
	}
	return OversizedDatabase(w, 5*MiB)
}

// OversizedDatabase describes a database of more than most bytes, or returns "".
func OversizedDatabase(w *sim.World, most int64) string {
	for name, size := range w.Databases() {
		if size > most {
			return fmt.Sprintf("the database of %s has %d bytes", name, size)
		}
	}
	return ""
}
