package node

import (
	"context"
	"embed"
	"errors"

	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
)

//go:embed *.sh
var scripts embed.FS

var cleanPodNetworkScript = shell.Script(scripts, "node/clean_pod_network.sh", nil)

// seccompProfiles holds the administrator's profiles, which kubeadm reset would delete.
const seccompProfiles = "/var/lib/kubelet/seccomp"

// Clean removes Kubernetes from a host. Data and keys are moved aside, never deleted.
// The caller must first remove the etcd member, behind a quorum gate.
func Clean(ctx context.Context, h host.Host) error {
	if err := system.StopUnits(ctx, h, []string{"systemctl", "stop"}, "kubelet.service"); err != nil {
		return err
	}
	if err := hostfiles.MoveAside(ctx, h, "/etc/kubernetes"); err != nil {
		return err
	}
	if err := hostfiles.KeepCopy(ctx, h, seccompProfiles); err != nil {
		return err
	}
	// Skip kubeadm's member removal: it exits 0 even when it fails.
	if err := kubehost.RunStep(ctx, h, "kubeadm-reset", nil, "sh", "-c", resetScript, "sh",
		"reset", "--force", "--skip-phases", "preflight,remove-etcd-member"); err != nil {
		return err
	}
	if err := hostfiles.MoveAside(ctx, h, kubehost.EtcdDir); err != nil {
		// A mount point cannot be renamed, so move the data aside inside it.
		if within := hostfiles.MoveAside(ctx, h, layout.EtcdMemberDir); within != nil {
			return errors.Join(err, within)
		}
	}
	if err := RemoveCilium(ctx, h); err != nil {
		return err
	}
	return system.RunAll(ctx, h, []string{"sh", "-c", cleanPodNetworkScript})
}

// RemoveCilium takes Cilium's programs, links and rules out of a host's kernel, whoever has installed it.
// Its agent must have stopped.
func RemoveCilium(ctx context.Context, h host.Host) error {
	seen, err := h.Stat(ctx, netplugin.CiliumRunDir)
	if err != nil || len(seen) == 0 {
		return err
	}
	return system.RunAll(ctx, h, netplugin.Cilium{}.RemoveCommand())
}

var resetScript = shell.Script(scripts, "node/reset.sh", nil)
