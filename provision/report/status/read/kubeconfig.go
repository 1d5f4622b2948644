package read

import (
	"context"
	"regexp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// endpointKubeconfig is a node's file that names the endpoint. A master's kubelet may use its own API server.
func endpointKubeconfig(ih inventory.Host) string {
	if ih.Role == inventory.RoleControlPlane {
		return kubehost.AdminConf
	}
	return kubehost.KubeletConf
}

var serverLine = regexp.MustCompile(`(?m)^ +server: https://(\S+)$`)

// readServer returns the "host:port" of that file, or "". Other checks report a file that is missing or damaged.
func readServer(ctx context.Context, h host.Reader, ih inventory.Host) string {
	content, _ := h.ReadFile(ctx, endpointKubeconfig(ih))
	if found := serverLine.FindSubmatch(content); found != nil {
		return string(found[1])
	}
	return ""
}
