# shellcheck shell=sh
# Sets flannel's bridge up as its plugin would, and connects running pods to it again.
# Arguments: addresses, which are the bridge's, with their lengths and separated by spaces; then the pods' links.
set -eu
bridge=cni0 addresses=$1
shift
if [ ! -e "/sys/class/net/$bridge" ]; then
	ip link add "$bridge" type bridge
	ip link set "$bridge" address "$(cat "/sys/class/net/$bridge/address")" # or it would change with the pods
fi
ip link set "$bridge" up
for address in $addresses; do
	ip address replace "$address" dev "$bridge"
done
for link; do
	{ ip link set "$link" master "$bridge" up && ip link set "$link" type bridge_slave hairpin on; } ||
		[ ! -e "/sys/class/net/$link" ] # its pod has ended meanwhile
done
