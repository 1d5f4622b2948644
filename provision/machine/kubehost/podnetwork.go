package kubehost

import (
	"embed"

	"github.com/ha-install/ha-install/provision/base/shell"
)

//go:embed *.sh
var scripts embed.FS

// RemovePodNetworkCommand returns the command that removes flannel's links and subnet file after a
// Node was deleted. The old bridge would keep its subnet, and give new pods another host's
// addresses. The kubelet must be stopped.
func RemovePodNetworkCommand() []string {
	return []string{"sh", "-c", removeLinksScript, "ha-install-pod-network"}
}

var removeLinksScript = shell.Script(scripts, "kubehost/remove_links.sh", nil)
