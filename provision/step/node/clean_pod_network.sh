# shellcheck shell=sh
# Removes the pod network state that kubeadm reset leaves: interfaces, IP
# leases, and the iptables rules of kube-proxy and flannel. It keeps other rules and the
# leases of other networks, such as Podman's.

set -u
for link in cni0 flannel.1 flannel-v6.1 kube-ipvs0; do ip link delete "$link" 2>/dev/null; done
rm -rf /var/lib/cni/flannel /var/lib/cni/networks/cbr0 /var/lib/cni/results/cbr0-* /run/flannel
for t in iptables ip6tables; do
	command -v "$t-save" >/dev/null || continue
	"$t-save" | grep -v -e KUBE- -e FLANNEL -e CNI- | "$t-restore" 2>/dev/null
done
exit 0
