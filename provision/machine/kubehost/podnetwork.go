package kubehost

// RemovePodNetworkCommand returns the command that removes flannel's links and subnet file after a
// Node was deleted. The old bridge would keep its subnet, and give new pods another host's
// addresses. The kubelet must be stopped.
func RemovePodNetworkCommand() []string {
	return []string{"sh", "-c", `set -eu
for link in cni0 flannel.1 flannel-v6.1; do
	if [ -e "/sys/class/net/$link" ]; then ip link delete "$link"; fi
done
rm -f /run/flannel/subnet.env
`, "ha-install-pod-network"}
}
