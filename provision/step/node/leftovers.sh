# shellcheck shell=sh
# Prints the CNI configurations, and the addresses of cni0 unless a container uses it.
# It prints nothing on a host that is a Node.

[ ! -e /var/lib/kubelet/config.yaml ] || exit 0
for file in /etc/cni/net.d/*.conf /etc/cni/net.d/*.conflist /etc/cni/net.d/*.json; do
	[ ! -f "$file" ] || printf '%s\n' "$file"
done
[ -z "$(ls /sys/class/net/cni0/brif 2>/dev/null)" ] || exit 0
ip -oneline address show dev cni0 scope global 2>/dev/null | while read -r _ _ _ address _; do echo "$address"; done
