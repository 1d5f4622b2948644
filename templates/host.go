package templates

import (
	"embed"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

//go:embed files
var files embed.FS

// embedded returns a static file that is identical on every host.
func embedded(name, path string) File {
	content, err := files.ReadFile("files/" + name)
	if err != nil {
		panic(err) // a name that the compiler did not embed
	}
	return File{Path: path, Mode: 0o644, Content: content}
}

// HostFiles returns the files that a node needs before kubeadm runs, except the CA
// set and the encryption key. Preinstalled software keeps its own systemd units.
// bundled are the bundle's images, if any.
func HostFiles(c *inventory.Cluster, h inventory.Host, bundled ...string) ([]File, error) {
	if h.Role != inventory.RoleControlPlane && h.Role != inventory.RoleWorker {
		return nil, fmt.Errorf("%s: host files: role is %s, want %s or %s", h.Name, h.Role, inventory.RoleControlPlane, inventory.RoleWorker)
	}
	containerd, err := ContainerdConfig(c.For(h), bundled...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", h.Name, err)
	}
	list := append(JoinFiles(c, h), embedded("crictl.yaml", "/etc/crictl.yaml"), File{Path: ContainerdConfigPath, Mode: 0o644, Content: containerd})
	if c.Spec.Software.Source != inventory.SourceInstalled {
		list = append(list,
			embedded("containerd.service", "/etc/systemd/system/containerd.service"),
			embedded("kubelet.service", "/etc/systemd/system/kubelet.service"),
			embedded("10-kubeadm.conf", "/etc/systemd/system/kubelet.service.d/10-kubeadm.conf"),
		)
	}
	list = append(list, limitFiles(c, h)...)
	if c.Spec.Network.CNI.Plugin == inventory.CNIFlannel {
		list = append(list, embedded("10-flannel.conflist", FlannelConflistPath))
	}
	if h.Role == inventory.RoleControlPlane && !c.IsAdopted() {
		own, err := apiServerFiles(c)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", h.Name, err)
		}
		list = slices.Concat(list, own, guardFiles("kubelet", "sh", KubeletGuardPath))
	}
	return list, nil
}

// JoinFiles are the part of HostFiles that leaves the host's runtime and units alone.
func JoinFiles(c *inventory.Cluster, h inventory.Host) []File {
	return []File{
		embedded("modules.conf", "/etc/modules-load.d/ha-install.conf"),
		{Path: SysctlPath, Mode: 0o644, Content: sysctls(c.For(h))},
		nodeName(c, h),
	}
}

// KubeletArguments are the arguments of the kubelet in kubeadm's drop-in.
const KubeletArguments = "$KUBELET_KUBECONFIG_ARGS $KUBELET_CONFIG_ARGS $KUBELET_KUBEADM_ARGS $KUBELET_EXTRA_ARGS"

// OurKubelet makes an adopted host's unit prefer the kubelet in /usr/local/bin.
func OurKubelet() File {
	return File{Path: "/etc/systemd/system/kubelet.service.d/90-ha-install-program.conf", Mode: 0o644,
		Content: []byte(Header + ": run the kubelet that upgrades install.\n[Service]\nExecStart=\nExecStart=kubelet " + KubeletArguments + "\n")}
}

// nodeName pins the Node's name, which kubeadm does only if the host has another one. It extends a
// variable of 10-kubeadm.conf, so it also works with the units of upstream's packages.
func nodeName(c *inventory.Cluster, h inventory.Host) File {
	return File{Path: NodeNamePath, Mode: 0o644, Content: fmt.Appendf(nil, `# Written by ha-install: the Node keeps its name if the host gets another.
[Service]
Environment="KUBELET_CONFIG_ARGS=--config=/var/lib/kubelet/config.yaml --hostname-override=%s%s"
`, h.Name, firstTaints(c, h))}
}

// sysctls turns forwarding on. A leading dash lets a setting fail: in a
// container bridge and inotify settings are the machine's own.
func sysctls(c *inventory.Cluster) []byte {
	lines := []string{
		"# Written by ha-install.",
		"net.ipv4.ip_forward = 1",
		"-net.bridge.bridge-nf-call-iptables = 1",
		"-net.bridge.bridge-nf-call-ip6tables = 1",
		"-fs.inotify.max_user_instances = 8192",
		"-fs.inotify.max_user_watches = 524288",
	}
	if c.Spec.Kubeadm.KubeletConfiguration["protectKernelDefaults"] == true {
		// Such a kubelet no longer sets these itself, and exits without them (setupKernelTunables).
		lines = append(lines, "-vm.overcommit_memory = 1", "-vm.panic_on_oom = 0", "-kernel.panic = 10", "-kernel.panic_on_oops = 1",
			"-kernel.keys.root_maxkeys = 1000000", "-kernel.keys.root_maxbytes = 25000000")
	}
	if c.Spec.Network.HasIPv6() {
		lines = append(lines, ipv6Forwarding)
	}
	return []byte(strings.Join(lines, "\n") + "\n")
}
