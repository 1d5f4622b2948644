package declared

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates"
)

const networkManagerDir, vmxnet3Dir = "/etc/NetworkManager/conf.d", "/sys/bus/pci/drivers/vmxnet3"

// LinkSigns are the directories that LinksIn looks for.
var LinkSigns = []string{networkManagerDir, vmxnet3Dir}

// Links says what would interfere with a pod network's links on a host.
type Links struct{ networkManager, vmxnet3 bool }

// LinksIn reads a Stat of LinkSigns.
func LinksIn(seen map[string]host.FileInfo) Links {
	return Links{seen[networkManagerDir].Mode.IsDir(), seen[vmxnet3Dir].Mode.IsDir()}
}

// linkSetting is a file by which one of the host's daemons treats a pod network's links differently.
type linkSetting struct {
	templates.File
	plugin inventory.CNIPlugin
	wanted func(inventory.CNI, Links) bool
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
	wanted: func(_ inventory.CNI, t Links) bool { return t.networkManager },
	unit:   "NetworkManager.service",
	reload: [][]string{{"nmcli", "general", "reload", "conf"}},
}, {
	File: templates.File{Path: "/etc/udev/rules.d/90-ha-install.rules", Mode: 0o644, Content: []byte(templates.Header + `: some versions of vmxnet3 corrupt the checksums of VXLAN packets.
ACTION=="add|change", SUBSYSTEM=="net", KERNEL=="flannel.1|flannel-v6.1", RUN+="/usr/sbin/ethtool -K %k tx-checksum-ip-generic off"
`)},
	plugin: inventory.CNIFlannel,
	wanted: func(cni inventory.CNI, t Links) bool { return t.vmxnet3 && cni.OverlayPort() != 0 },
	unit:   "systemd-udevd.service",
	reload: [][]string{{"udevadm", "control", "--reload"}, {"udevadm", "trigger", "--settle", "--action=change", "--subsystem-match=net", "--sysname-match=flannel*"}},
}, {
	File: templates.File{Path: networkManagerDir + "/zz-ha-install-cilium.conf", Mode: 0o644, Content: []byte(templates.Header + `: the pods' links belong to Cilium.
[keyfile]
unmanaged-devices+=interface-name:cilium_*;interface-name:lxc_health;interface-name:lxc????????????
`)},
	plugin: inventory.CNICilium,
	wanted: func(_ inventory.CNI, t Links) bool { return t.networkManager },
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
	wanted: func(inventory.CNI, Links) bool { return true },
}}

// files returns the settings that a node needs. Another pod network has other links.
func (t Links) files(cni inventory.CNI) (files []templates.File) {
	for _, s := range linkSettings {
		if cni.Plugin == s.plugin && s.wanted(cni, t) {
			files = append(files, s.File)
		}
	}
	return files
}

// LinkSettingPaths returns the files for NetworkManager, networkd, udev, needrestart and the tunnel's filter that a node
// may get. No pod notices a change of them.
func LinkSettingPaths() (paths []string) {
	for _, s := range linkSettings {
		paths = append(paths, s.Path)
	}
	return append(paths, needrestartNode, tunnelScriptPath, TunnelFilterUnit)
}

func changedLinkSettings(changed []string) []linkSetting {
	return slices.DeleteFunc(slices.Clone(linkSettings), func(s linkSetting) bool { return s.unit == "" || !slices.Contains(changed, s.Path) })
}

// ReloadLinkSettings has the running daemons read their changed files. The others do so when they start.
func ReloadLinkSettings(ctx context.Context, h host.Host, changed []string) error {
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

// ExplainLinkSettings returns a plan's entries for ReloadLinkSettings.
func ExplainLinkSettings(changed []string) (explained []phase.Change) {
	for _, s := range changedLinkSettings(changed) {
		explained = append(explained, phase.Change{Kind: phase.ChangeReload, Name: s.unit, Text: "if it runs"})
	}
	return explained
}
