package node

import (
	"context"
	"errors"

	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/machine/hostfiles"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// CleanPodNetworkScript removes the pod network state that kubeadm reset leaves: interfaces, IP
// leases, and the iptables rules of kube-proxy and flannel. It keeps other rules and the
// leases of other networks, such as Podman's.
const CleanPodNetworkScript = `set -u
for link in cni0 flannel.1 flannel-v6.1 kube-ipvs0; do ip link delete "$link" 2>/dev/null; done
rm -rf /var/lib/cni/flannel /var/lib/cni/networks/cbr0 /var/lib/cni/results/cbr0-* /run/flannel
for t in iptables ip6tables; do
	command -v "$t-save" >/dev/null || continue
	"$t-save" | grep -v -e KUBE- -e FLANNEL -e CNI- | "$t-restore" 2>/dev/null
done
exit 0
`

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
	return system.RunAll(ctx, h, []string{"sh", "-c", CleanPodNetworkScript})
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

// resetScript runs kubeadm if it exists. An interrupted run may not have installed it.
const resetScript = `command -v kubeadm >/dev/null || exit 0
exec kubeadm "$@"
`
