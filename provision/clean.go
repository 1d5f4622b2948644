package provision

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
)

// leftovers removes the pod network state that kubeadm reset leaves: interfaces, IP
// leases, and the iptables rules of kube-proxy and flannel. It keeps other rules and the
// leases of other networks, such as Podman's.
const leftovers = `set -u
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

// cleanNode removes Kubernetes from a host. Data and keys are moved aside, never deleted.
// The caller must first remove the etcd member, behind a quorum gate.
func cleanNode(ctx context.Context, h host.Host) error {
	if err := endUnits(ctx, h, []string{"systemctl", "stop"}, "kubelet.service"); err != nil {
		return err
	}
	if err := keep(ctx, h, "/etc/kubernetes"); err != nil {
		return err
	}
	if err := keepCopy(ctx, h, seccompProfiles); err != nil {
		return err
	}
	// Skip kubeadm's member removal: it exits 0 even when it fails.
	if err := kube.RunStep(ctx, h, "kubeadm-reset", nil, "sh", "-c", resetScript, "sh",
		"reset", "--force", "--skip-phases", "preflight,remove-etcd-member"); err != nil {
		return err
	}
	if err := keep(ctx, h, kube.EtcdDir); err != nil {
		// A mount point cannot be renamed, so move the data aside inside it.
		if within := keep(ctx, h, etcdMember); within != nil {
			return errors.Join(err, within)
		}
	}
	return runAll(ctx, h, []string{"sh", "-c", leftovers})
}

// resetScript runs kubeadm if it exists. An interrupted run may not have installed it.
const resetScript = `command -v kubeadm >/dev/null || exit 0
exec kubeadm "$@"
`

// endUnits stops or disables units. It skips those that an interrupted run never
// installed, because systemctl fails on unknown units.
func endUnits(ctx context.Context, h host.Host, command []string, units ...string) error {
	for _, unit := range units {
		state, err := h.Query(ctx, "systemctl", "show", "--property", "LoadState", "--value", unit)
		if err != nil {
			return err
		}
		if strings.TrimSpace(string(state)) == "not-found" {
			continue
		}
		if err := runAll(ctx, h, append(slices.Clone(command), unit)); err != nil {
			return err
		}
	}
	return nil
}

// keep moves a path aside and reports the new name, since it may hold keys or data.
func keep(ctx context.Context, h host.Host, path string) error {
	kept, err := h.MoveAside(ctx, path)
	if err == nil && kept != "" {
		phase.Tell(ctx, h.Name()+": "+path+" is kept as "+kept)
	}
	return err
}

// entriesScript lists a directory's entries, one path per line, except those already moved
// aside. It prints nothing for a missing directory.
const entriesScript = `for entry in "$1"/* "$1"/.[!.]*; do
	case $entry in *.ha-install-*) continue;; esac
	[ ! -e "$entry" ] || printf '%s\n' "$entry"
done
`

// keepEntries moves each entry aside but leaves the directory in place. containerd 2.4
// watches its CNI directory and exits when that is removed or renamed. It is then down for
// 2 s, or for good if its unit does not restart it.
func keepEntries(ctx context.Context, h host.Host, directory string) error {
	out, err := h.Query(ctx, "sh", "-c", entriesScript, "sh", directory)
	if err != nil {
		return err
	}
	for entry := range strings.Lines(string(out)) {
		if err := keep(ctx, h, strings.TrimSuffix(entry, "\n")); err != nil {
			return err
		}
	}
	return nil
}
