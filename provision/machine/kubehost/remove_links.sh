# shellcheck shell=sh
# Removes the links and the subnet file of flannel.

set -eu
for link in cni0 flannel.1 flannel-v6.1; do
	if [ -e "/sys/class/net/$link" ]; then ip link delete "$link"; fi
done
rm -f /run/flannel/subnet.env
