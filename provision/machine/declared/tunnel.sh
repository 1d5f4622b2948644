# shellcheck shell=sh
# Drops the packets for flannel's tunnel that come from no Node. With the argument "off", it removes its rules.
#
# It asks the kernel who the Nodes are: flannel keeps a forwarding entry for each, whoever has joined it. A node
# cannot answer a Node without such an entry, so the filter costs no Node anything. A packet passes if it has an
# entry's address. Behind NAT it has not, and passes for the entry's MAC address, which flannel draws at random.
#
# Stale rules would shut new Nodes out, so the rules go whenever they cannot be kept current. They are in the
# table "security", because pods read and rewrite the other tables with their own versions of iptables.
set -u
chain=HA-INSTALL-TUNNEL

# Classic BPF, because RHEL has no match u32. Both programs begin by loading the offset of the UDP payload.
payload='32 0 0 4294963252,7 0 0 0'
match_other_vni() { echo "7,$payload,64 0 0 4,116 0 0 8,21 1 0 $1,6 0 0 1,6 0 0 0"; }
match_inner_source() { echo "8,$payload,64 0 0 14,21 0 3 $((0x$1$2$3$4)),72 0 0 18,21 0 1 $((0x$5$6)),6 0 0 1,6 0 0 0"; }

# rules LINK ENTRIES: from the output of "ip -details link" and "bridge fdb".
rules() {
	vni=${1#* vxlan id } port=${1#* dstport }
	entries=$(echo "$2" | awk '$2 == "dst" && !seen[$1, $3]++ { print $1, $3 }')
	printf '*security\n:%s - [0:0]\n' "$chain"
	echo "-A $chain -p udp ! --dport ${port%% *} -j RETURN"
	echo "$entries" | while read -r mac address; do
		[ -z "$mac" ] || echo "-A $chain -s $address -j RETURN"
	done
	echo "$entries" | while IFS=': ' read -r a b c d e f _; do
		[ -z "$a" ] || echo "-A $chain -m bpf --bytecode \"$(match_inner_source "$a" "$b" "$c" "$d" "$e" "$f")\" -j RETURN"
	done
	echo "-A $chain -m bpf --bytecode \"$(match_other_vni "${vni%% *}")\" -j RETURN"
	printf -- '-A %s -j DROP\nCOMMIT\n' "$chain"
}

jump() { "$1" --wait 5 -t security "$2" INPUT -p udp -j "$chain"; }

install() { rules "$2" "$3" | "$1-restore" --wait 5 --noflush && { jump "$1" -C 2>/dev/null || jump "$1" -I; }; }

remove() {
	"$1" --wait 5 -t security -F "$chain"
	jump "$1" -D
	"$1" --wait 5 -t security -X "$chain"
} 2>/dev/null

# follow PROGRAM LINK is one round for one family. The caller keeps $installed and $before for the next round.
follow() {
	wanted=''
	if link=$(ip -details -oneline link show dev "$2" up 2>/dev/null) && [ -n "$link" ] && now=$(bridge fdb show dev "$2"); then
		# A listing can miss an entry while others change, so an entry counts for one more round.
		both="$before
$now"
		wanted=$link$both before=$now
	fi
	if [ -z "$wanted" ]; then
		[ -z "$installed" ] || remove "$1"
	elif [ "$wanted" != "$installed" ] || { [ "$round" = 0 ] && ! jump "$1" -C 2>/dev/null; }; then # a firewall's reload may flush it
		install "$1" "$link" "$both" || remove "$1"
	fi
	installed=$wanted
}

remove iptables
remove ip6tables
[ "${1-}" != off ] || exit 0

installed4='' before4='' installed6='' before6='' round=0
while :; do
	installed=$installed4 before=$before4
	follow iptables flannel.1
	installed4=$installed before4=$before

	installed=$installed6 before=$before6
	follow ip6tables flannel-v6.1
	installed6=$installed before6=$before

	round=$(((round + 1) % 5))
	sleep 2
done
