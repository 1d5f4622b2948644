package node

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/templates"
)

// Directories that show what kind of machine a host is. The survey looks at them with its other paths.
const (
	networkManagerDir = "/etc/NetworkManager/conf.d"
	vmxnet3Dir        = "/sys/bus/pci/drivers/vmxnet3"
	selinuxDir        = "/sys/fs/selinux/booleans"
	dnfDir            = "/etc/dnf"
)

// traits are what a host needs more for than other hosts do.
type traits struct{ networkManager, vmxnet3, selinux, dnf, renewalTimer bool }

func traitsIn(seen map[string]host.FileInfo) traits {
	has := func(dir string) bool { return seen[dir].Mode.IsDir() }
	return traits{networkManager: has(networkManagerDir), vmxnet3: has(vmxnet3Dir), selinux: has(selinuxDir), dnf: has(dnfDir), renewalTimer: hasRenewalTimer(seen)}
}

// HasSELinux reports whether the host's kernel runs SELinux, enforcing or not.
func (f HostFacts) HasSELinux() bool { return f.traits.selinux }

// linkSetting is a file by which one of the host's daemons treats a pod network's links differently.
type linkSetting struct {
	templates.File
	plugin inventory.CNIPlugin
	wanted func(inventory.CNI, traits) bool
	unit   string
	reload [][]string // reaches the links that exist, and restarts nothing
}

var linkSettings = []linkSetting{{
	// The name sorts last, and += keeps the administrator's list. The pattern has the length of the
	// bridge plugin's names, so that it matches no veth of the host's own.
	File: templates.File{Path: networkManagerDir + "/zz-ha-install.conf", Mode: 0o644, Content: []byte(templates.Header + `: the pods' links belong to flannel.
[keyfile]
unmanaged-devices+=interface-name:flannel.1;interface-name:flannel-v6.1;interface-name:cni0;interface-name:kube-ipvs0;interface-name:veth????????
`)},
	plugin: inventory.CNIFlannel,
	wanted: func(_ inventory.CNI, t traits) bool { return t.networkManager },
	unit:   "NetworkManager.service",
	reload: [][]string{{"nmcli", "general", "reload", "conf"}},
}, {
	File: templates.File{Path: "/etc/udev/rules.d/90-ha-install.rules", Mode: 0o644, Content: []byte(templates.Header + `: some versions of vmxnet3 corrupt the checksums of VXLAN packets.
ACTION=="add|change", SUBSYSTEM=="net", KERNEL=="flannel.1|flannel-v6.1", RUN+="/usr/sbin/ethtool -K %k tx-checksum-ip-generic off"
`)},
	plugin: inventory.CNIFlannel,
	wanted: func(cni inventory.CNI, t traits) bool { return t.vmxnet3 && cni.OverlayPort() != 0 },
	unit:   "systemd-udevd.service",
	reload: [][]string{{"udevadm", "control", "--reload"}, {"udevadm", "trigger", "--settle", "--action=change", "--subsystem-match=net", "--sysname-match=flannel*"}},
}, {
	File: templates.File{Path: networkManagerDir + "/zz-ha-install-cilium.conf", Mode: 0o644, Content: []byte(templates.Header + `: the pods' links belong to Cilium.
[keyfile]
unmanaged-devices+=interface-name:cilium_*;interface-name:lxc_health;interface-name:lxc????????????
`)},
	plugin: inventory.CNICilium,
	wanted: func(_ inventory.CNI, t traits) bool { return t.networkManager },
	unit:   "NetworkManager.service",
	reload: [][]string{{"nmcli", "general", "reload", "conf"}},
}, {
	// networkd deletes foreign rules above all when it restarts, which is also when it reads this.
	// We do not restart it: it would drop the VIP.
	File: templates.File{Path: "/etc/systemd/networkd.conf.d/ha-install.conf", Mode: 0o644, Content: []byte(templates.Header + `: without Cilium's routing rules, the host is cut off.
[Network]
ManageForeignRoutes=no
ManageForeignRoutingPolicyRules=no
`)},
	plugin: inventory.CNICilium,
	wanted: func(inventory.CNI, traits) bool { return true },
}}

// linkFiles returns the settings that a node needs. Another pod network has other links.
func linkFiles(cni inventory.CNI, t traits) (files []templates.File) {
	for _, s := range linkSettings {
		if cni.Plugin == s.plugin && s.wanted(cni, t) {
			files = append(files, s.File)
		}
	}
	return files
}

// LinkSettingPaths returns the files for NetworkManager, networkd and udev that a node may get. No restart is needed for them.
func LinkSettingPaths() (paths []string) {
	for _, s := range linkSettings {
		paths = append(paths, s.Path)
	}
	return paths
}

func changedLinkSettings(changed []string) []linkSetting {
	return slices.DeleteFunc(slices.Clone(linkSettings), func(s linkSetting) bool { return s.unit == "" || !slices.Contains(changed, s.Path) })
}

// reloadLinkSettings has the running daemons read their changed files. The others do so when they start.
func reloadLinkSettings(ctx context.Context, h host.Host, changed []string) error {
	for _, s := range changedLinkSettings(changed) {
		runs, err := system.UnitActive(ctx, h, s.unit)
		if err == nil && runs {
			err = system.RunAll(ctx, h, s.reload...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func explainLinkSettings(changed []string) (explained []phase.Change) {
	for _, s := range changedLinkSettings(changed) {
		explained = append(explained, phase.Change{Kind: phase.ChangeReload, Name: s.unit, Text: "if it runs"})
	}
	return explained
}
