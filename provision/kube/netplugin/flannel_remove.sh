# shellcheck shell=sh
# Follows drop_rules.sh.
__DROP_RULES__

# A flannel that has restarted beside Cilium has taken the routes to the other nodes back.
if [ -e /sys/class/net/cilium_host ]; then
	{ ip -4 route show dev flannel.1 || :; ip -6 route show dev flannel-v6.1 || :; } 2>/dev/null | while read -r subnet via _; do
		if [ "$via" = via ]; then ip route replace "$subnet" dev cilium_host; fi
	done
fi
drop_links cni0 flannel.1 flannel-v6.1
drop_rules FLANNEL- cbr0
rm -rf /var/lib/cni/flannel /var/lib/cni/networks/cbr0 /var/lib/cni/results/cbr0-* /run/flannel
rm -f /etc/cni/net.d/10-flannel.conflist /etc/cni/net.d/10-flannel.conflist.cilium_bak
