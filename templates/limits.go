package templates

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
)

// The files of inventory.DefaultResources and inventory.DefaultUnits.
const (
	KubeletLimitsScriptPath = KubeletDropInRoot + "/limits.sh"
	KubeletLimitsPath       = "/etc/systemd/system/kubelet.service.d/12-ha-install-limits.conf"
	OpenFilesPath           = "/etc/systemd/system/containerd.service.d/12-ha-install-files.conf"
	kubeletLimitsEnv        = "/run/ha-install-kubelet.env"
)

// protectedMemory is what the kernel does not reclaim from a daemon, however much the pods use. A unit gets
// no more than its slice has. systemd ignores the setting with cgroup v1.
var protectedMemory = []struct {
	unit, section, amount string
	balances              bool
}{
	{"system.slice", "Slice", "192M", false},
	{"kubelet.service", "Service", "80M", false},
	{"containerd.service", "Service", "48M", false},
	{"haproxy.service", "Service", "48M", true},
	{"keepalived.service", "Service", "16M", true},
}

func protectedMemoryPath(unit string) string {
	return "/etc/systemd/system/" + unit + ".d/12-ha-install-memory.conf"
}

// PathsOfDefault returns the files that a node may have only because its cluster has that default.
func PathsOfDefault(name inventory.Default) (paths []string) {
	switch name {
	case inventory.DefaultResources:
		paths = []string{KubeletLimitsPath, KubeletLimitsScriptPath}
	case inventory.DefaultUnits:
		for _, p := range protectedMemory {
			paths = append(paths, protectedMemoryPath(p.unit))
		}
		paths = append(paths, OpenFilesPath)
	}
	return paths
}

// PathsOfDefaults is PathsOfDefault for all of them.
func PathsOfDefaults() (paths []string) {
	for _, name := range inventory.AllDefaults() {
		paths = append(paths, PathsOfDefault(name)...)
	}
	return paths
}

// limitFiles keep a node's daemons alive whatever its pods do.
func limitFiles(c *inventory.Cluster, h inventory.Host) (list []File) {
	if c.Has(inventory.DefaultResources) {
		list = append(list, embedded("kubelet-limits.sh", KubeletLimitsScriptPath), kubeletLimits(c, h))
	}
	if !c.Has(inventory.DefaultUnits) {
		return list
	}
	for _, p := range protectedMemory {
		if !p.balances || c.RunsHAProxy(h) {
			list = append(list, dropIn(protectedMemoryPath(p.unit), p.section, "MemoryMin="+p.amount))
		}
	}
	if c.Spec.Software.Source != inventory.SourceInstalled { // the owner's unit may allow more
		list = append(list, dropIn(OpenFilesPath, "Service", "LimitNOFILE=65535:524288")) // containers inherit it
	}
	return list
}

func dropIn(path, section string, lines ...string) File {
	return File{Path: path, Mode: 0o644, Content: fmt.Appendf(nil, "%s.\n[%s]\n%s\n", Header, section, strings.Join(lines, "\n"))}
}

// KubeletLimitsScript computes a host's limits. The host does that itself, so they follow a change of its size.
func KubeletLimitsScript() string { return string(embedded("kubelet-limits.sh", "").Content) }

// kubeletLimits extends a variable of 10-kubeadm.conf, as nodeName does. systemd reads an environment file anew for
// each command, so the script gets the variable without the last start's flags. If it fails, the kubelet still starts.
func kubeletLimits(c *inventory.Cluster, h inventory.Host) File {
	command := []string{"/bin/sh", KubeletLimitsScriptPath, kubeletLimitsEnv}
	if Reserves(c, h) {
		command = append(command, "reserve")
	}
	if LimitsProcesses(c, h) {
		command = append(command, "processes")
	}
	return dropIn(KubeletLimitsPath, "Service",
		"ExecStartPre=-/bin/rm -f "+kubeletLimitsEnv,
		"ExecStartPre=-"+strings.Join(command, " "),
		"EnvironmentFile=-"+kubeletLimitsEnv)
}

// LimitsReserve reports whether a node whose KubeletLimitsPath has this content gets ha-install's reservations.
func LimitsReserve(dropIn []byte) bool {
	return strings.Contains(string(dropIn), kubeletLimitsEnv+" reserve")
}

// Reserves reports whether the inventory leaves a node's reservations to ha-install.
func Reserves(c *inventory.Cluster, h inventory.Host) bool {
	return !setsKubeletField(c, h, "kubeReserved", "systemReserved", "reservedSystemCPUs", "reservedMemory") &&
		!h.SetsKubeletArg("kube-reserved", "system-reserved", "reserved-cpus", "reserved-memory")
}

// LimitsProcesses reports whether the inventory leaves the limit of a pod's processes to ha-install.
func LimitsProcesses(c *inventory.Cluster, h inventory.Host) bool {
	return !setsKubeletField(c, h, "podPidsLimit") && !h.SetsKubeletArg("pod-max-pids")
}

func setsKubeletField(c *inventory.Cluster, h inventory.Host, fields ...string) bool {
	return slices.ContainsFunc(fields, func(field string) bool {
		return c.Spec.Kubeadm.KubeletConfiguration[field] != nil || h.KubeletConfiguration[field] != nil
	})
}

// firstTaints returns the flag with which a master that finds no Node at its boot registers with its taints, or "".
// Without workers a master gets no usual taint, because no pod could run.
func firstTaints(c *inventory.Cluster, h inventory.Host) string {
	if !c.Has(inventory.DefaultUnits) || h.Role != inventory.RoleControlPlane || setsKubeletField(c, h, "registerWithTaints") {
		return ""
	}
	var taints []string
	for _, t := range h.Taints {
		taint := corev1.Taint{Key: t.Key, Value: t.Value, Effect: corev1.TaintEffect(t.Effect)}
		taints = append(taints, taint.ToString())
	}
	if h.Taints == nil && len(c.Workers()) > 0 {
		taints = []string{"node-role.kubernetes.io/control-plane:NoSchedule"}
	}
	if len(taints) == 0 {
		return ""
	}
	return " --register-with-taints=" + strings.Join(taints, ",")
}
