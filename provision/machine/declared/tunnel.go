package declared

import (
	_ "embed"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
)

// The service that keeps strangers out of flannel's tunnel.
const (
	TunnelFilter     = "hainstall-tunnel.service"
	TunnelFilterUnit = "/etc/systemd/system/" + TunnelFilter

	tunnelScriptPath = "/usr/local/libexec/hainstall-tunnel.sh"
)

//go:embed tunnel.sh
var tunnelScript []byte

// ExecStopPost also runs after a crash, so no rules stay that nobody keeps current.
const tunnelUnit = templates.Header + `.
[Unit]
Description=Drops packets for the pod network that come from no Node
StartLimitIntervalSec=0

[Service]
ExecStart=/bin/sh ` + tunnelScriptPath + `
ExecStopPost=/bin/sh ` + tunnelScriptPath + ` off
Restart=always
RestartSec=2

[Install]
WantedBy=multi-user.target
`

// tunnelFiles do not depend on the hosts or the port: the script reads both from the kernel.
func (h Host) tunnelFiles() []templates.File {
	cni := h.Cluster.Spec.Network.CNI
	if h.Adopted || cni.Plugin != inventory.CNIFlannel || cni.OverlayPort() == 0 {
		return nil
	}
	return []templates.File{
		{Path: tunnelScriptPath, Mode: 0o644, Content: tunnelScript},
		{Path: TunnelFilterUnit, Mode: 0o644, Content: []byte(tunnelUnit)},
	}
}
