# shellcheck shell=sh
# Follows drop_rules.sh. Cilium's programs outlive its agent, and would go on balancing the host's
# connections. Its directory goes last: while it exists, the next run repeats this.
__DROP_RULES__
rm -rf /sys/fs/bpf/cilium /sys/fs/bpf/tc/globals/cilium_* # a program is detached when its link is unpinned
drop_links cilium_host cilium_vxlan cilium_geneve cilium_wg0 lxc_health
for link in /sys/class/net/*; do # before Linux 6.6, they are filters
	for side in ingress egress; do
		tc filter show dev "${link##*/}" "$side" 2>/dev/null | sed -En 's/.* pref ([0-9]+) bpf .* handle (0x[0-9a-f]+) cil_.*/\1 \2/p' |
			while read -r pref handle; do tc filter delete dev "${link##*/}" "$side" pref "$pref" handle "$handle" bpf; done
	done
done
for family in -4 -6; do
	for table in 2004 2005; do # of its proxies
		while ip "$family" rule delete table "$table" 2>/dev/null; do :; done
		ip "$family" route flush table "$table" 2>/dev/null || :
	done
done
drop_rules '(OLD_)?CILIUM_' portmap
rm -f /etc/sysctl.d/99-zzz-override_cilium.conf /var/lib/cni/results/cilium-* /var/lib/cni/results/portmap-*
while grep -q ' /run/cilium/cgroupv2 ' /proc/self/mountinfo; do umount --lazy /run/cilium/cgroupv2; done
rm -rf --one-file-system /run/cilium
