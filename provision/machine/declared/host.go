package declared

import (
	"regexp"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// Host is a host of an inventory. Its methods are the declaration.
type Host struct {
	inventory.Host
	Cluster *inventory.Cluster
	Release distribution.Release
	Adopted bool // its owner has set it up, and it keeps its own files and software
}

// NodeInputs is what a node's files depend on beside the inventory.
type NodeInputs struct {
	Bundled []string // the bundle's images
	Egress  []templates.File
	Links   Links
	// NoDropIns is for a containerd that would load them by itself.
	NoDropIns bool
}

// NodeFiles are the kernel's settings, containerd's, and the units of a node that is not adopted.
func (h Host) NodeFiles(in NodeInputs) ([]templates.File, error) {
	files, err := templates.HostFiles(h.Cluster, h.Host, in.Bundled...)
	if in.NoDropIns {
		h.shutOutDropIns(files)
	}
	neighbours := slices.Concat(in.Links.files(h.Cluster.Spec.Network.CNI), h.needrestart(needrestartNode, "containerd|kubelet"), h.logind())
	return slices.Concat(files, h.Release.NodeFiles, neighbours, h.tunnelFiles(), in.Egress), err
}

// Node is a node with these files. kubeadm starts the kubelet of one that is not in service yet.
func (h Host) Node(files []host.File, inService bool) Set {
	kubelet := Unit{Name: "kubelet", Reads: []string{templates.ProxyPath, logindDelay}, Reload: "restart"}
	if inService { // a join or an upgrade starts the kubelet with its limits anyway
		kubelet.Reads = append(kubelet.Reads, templates.KubeletLimitsPath)
	} else {
		kubelet.MayRest, kubelet.Reload = true, "try-restart"
	}
	runtimeFiles := []string{templates.ContainerdConfigPath, templates.ProxyPath, templates.OpenFilesPath}
	s := Set{Name: "configure", Files: files, Units: []Unit{
		{Name: "containerd", Reads: runtimeFiles, Reload: "restart", Planned: phase.ChangeRestart},
		kubelet,
	}}
	if s.Has(TunnelFilterUnit) {
		reads := []string{tunnelScriptPath, TunnelFilterUnit}
		s.Units = append(s.Units, Unit{Name: TunnelFilter, Reads: reads, Reload: "restart", Planned: phase.ChangeRestart})
	}
	if s.Has(templates.SysctlPath) {
		if s.Switches = []string{forwardsIPv4}; h.Cluster.Spec.Network.HasIPv6() {
			s.Switches = append(s.Switches, forwardsIPv6)
		}
	}
	return s
}

// BalancerFiles are those of HAProxy, and of keepalived unless the balancer is a local one.
func (h Host) BalancerFiles(b templates.Balancer) ([]host.File, error) {
	files, err := templates.BalancerFiles(h.Cluster, h.Host, b)
	local := h.Cluster.BalancingOn(h.Host).BalancesLocally()
	dropIns := slices.DeleteFunc(slices.Clone(h.Release.BalancerFiles), func(f templates.File) bool { return local && strings.Contains(f.Path, "/keepalived.") })
	return hostfiles.FromTemplates(slices.Concat(files, dropIns, h.needrestart(needrestartBalancer, "haproxy|keepalived"))), err
}

// Balancer runs the daemons that the files configure. HAProxy is the first unit.
func Balancer(files []host.File) Set {
	s := Set{Name: "balancer", Files: files}
	for _, name := range []string{"haproxy", "keepalived"} {
		if name == "haproxy" || s.Has(templates.KeepalivedPath) {
			s.Units = append(s.Units, Unit{Name: name, Reads: []string{"/etc/" + name + "/"}, Reload: "reload-or-restart", Planned: phase.ChangeReload})
		}
	}
	return s
}

// BackupsName is the name of the set that Backups returns.
const BackupsName = "schedule"

// Backups is a master's schedule of backups, without the program. labelled adds what SELinux needs.
func (h Host) Backups(keys []templates.CopyKeys, labelled bool) (Set, error) {
	files, err := templates.BackupFiles(h.Cluster, h.Host, keys)
	if labelled {
		files = append(files, templates.BackupLabelFiles()...)
	}
	if labelled && templates.NeedsLogService(h.Cluster) {
		files = append(files, templates.LogLabelFile())
	}
	return timer(BackupsName, files, BackupUnits(h.Cluster)...), err
}

// BackupUnits are the timer of Backups, the socket for the other masters' backups, and the recorder if they keep a log.
func BackupUnits(c *inventory.Cluster) []string {
	units := []string{templates.BackupTimer, templates.ReceiveSocket}
	if templates.NeedsLogService(c) { // also for the watcher alone, so that a log that is turned off stops
		units = append(units, templates.LogService)
	}
	return units
}

// RenewalName is the name of the set that Renewal returns.
const RenewalName = "renewal-timer"

// Renewal is Backups for the timer that renews a master's certificates.
func (h Host) Renewal(labelled bool) (Set, error) {
	files, err := templates.RenewalFiles(templates.RenewalConfigOf(h.Cluster, h.Host), labelled)
	return timer(RenewalName, files, templates.RenewalTimer), err
}

// AlertsName is the name of the set that Alerts returns.
const AlertsName = "alerts"

// Alerts is Backups for the watcher. The two sets share the recorder's unit.
func (h Host) Alerts(receivers []templates.AlertReceiver, labelled bool) (Set, error) {
	files, err := templates.AlertsFiles(h.Cluster, h.Host, receivers, labelled)
	return timer(AlertsName, files, templates.LogService), err
}

func timer(name string, files []templates.File, units ...string) Set {
	s := Set{Name: name, Files: hostfiles.FromTemplates(files)}
	for _, unit := range units {
		s.Units = append(s.Units, Unit{Name: unit, Reads: []string{"/"}, Reload: "restart", Planned: phase.ChangeStart})
	}
	return s
}

// Programs are those that a role needs in its search path, whoever installs them.
var Programs = map[inventory.Role][]string{
	inventory.RoleControlPlane: {"kubeadm", "kubelet", "containerd", "ctr", "runc"},
	inventory.RoleWorker:       {"kubeadm", "kubelet", "containerd", "ctr", "runc"},
	inventory.RoleLoadBalancer: {"haproxy", "keepalived"},
}

// getsSoftware reports whether ha-install brings the host its programs and images.
func (h Host) getsSoftware() bool {
	return !h.Adopted && h.Cluster.Spec.Software.Source != inventory.SourceInstalled
}

// nodePrograms leaves out those whose place the host's owner has chosen.
func (h Host) nodePrograms() []string {
	if h.Adopted {
		return []string{"kubeadm", "kubelet"}
	}
	names := slices.Clone(Programs[h.Role])
	if !h.getsSoftware() {
		return names
	}
	if h.Cluster.Spec.Network.CNI.Plugin == inventory.CNIFlannel {
		for _, plugin := range []string{"flannel", "bridge", "host-local", "portmap"} {
			names = append(names, "/opt/cni/bin/"+plugin)
		}
	}
	return append(names, "/opt/cni/bin/loopback", "containerd-shim-runc-v2", "iptables")
}

// images are the repositories of the components. A node must keep those that it has containers of.
var images = []string{
	"registry.k8s.io/pause", "registry.k8s.io/etcd", "registry.k8s.io/kube-apiserver", "registry.k8s.io/kube-controller-manager",
	"registry.k8s.io/kube-scheduler", "registry.k8s.io/kube-proxy", "registry.k8s.io/coredns/coredns",
	"ghcr.io/flannel-io/flannel", "docker.io/cloudnativelabs/kube-router", "quay.io/cilium/cilium", "quay.io/cilium/operator-generic",
}

// KubeletFlagsFile is where kubeadm keeps the kubelet's flags.
const KubeletFlagsFile = "/var/lib/kubelet/kubeadm-flags.env"

// joinedFiles returns the files that a node has got when it joined, each with the remedy that
// writes it again. record has the documents that kubeadm was last given on a master.
func (h Host) joinedFiles(record string) map[string]string {
	if h.Role == inventory.RoleWorker {
		var flags []string
		for _, arg := range kubeadm.KubeletArgs(h.Host) {
			flags = append(flags, "--"+arg.Name+"="+arg.Value)
		}
		return map[string]string{
			kubehost.KubeletConf:   byApply,
			kubehost.KubeletConfig: byRoot + "touch " + kubehost.KubeletConfig + " && kubeadm upgrade node phase kubelet-config",
			KubeletFlagsFile:       byRoot + shell.Quote([]string{"echo", `KUBELET_KUBEADM_ARGS="` + strings.Join(flags, " ") + `"`}) + " >" + KubeletFlagsFile,
		}
	}
	run := func(phase string) string { return "kubeadm init phase " + phase + " --config " + record }
	files := map[string]string{
		kubehost.KubeletConf:   byRoot + run("kubeconfig kubelet") + " && " + run("kubelet-finalize all"),
		kubehost.KubeletConfig: byRoot + run("kubelet-start"),
		KubeletFlagsFile:       byRoot + run("kubelet-start"),
	}
	if !h.Cluster.IsAdopted() {
		files[templates.EncryptionConfigPath] = byApply
	}
	return files
}

// dispensable matches the items without which a host still boots into the cluster. An earlier release or
// inventory may not have had them.
var dispensable = regexp.MustCompile(`^(kubeadm|ctr|iptables)$|hainstall-tunnel|/ha-install-proxy$|/limits\.sh$|` +
	`\.(service|slice)\.d/.*ha-install|` +
	`/(crictl\.yaml$|certs\.d/|NetworkManager/|udev/|needrestart/|logind\.conf\.d/|networkd\.conf\.d/|ha-install/)`)
