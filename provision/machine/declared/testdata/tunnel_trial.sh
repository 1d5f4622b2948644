# shellcheck shell=sh
# Tries the filter $1 for the family $2 on real links. It needs network and mount namespaces of its own.
# This namespace is the filtering node. Each peer's tunnel leads to it, as flannel would set that up.
set -eu
filter=$1
if [ "$2" = 4 ]; then
	link=flannel.1 net=192.0.2. length=24 tables=iptables
else
	link=flannel-v6.1 net=2001:db8:: length='64 nodad' tables=ip6tables
fi
mount -t tmpfs none /run
ip link add lan address 02:00:00:00:01:01 up type bridge
# shellcheck disable=SC2086
ip address add ${net}1/$length dev lan
ip link add $link address 02:00:00:00:00:01 up type vxlan id 1 local ${net}1 dstport 8472 nolearning
ip link add other address 02:00:00:00:00:01 up type vxlan id 7 local ${net}1 dstport 8472 nolearning

# peer N [VNI] has the address N, and a MAC address that ends with N.
peer() {
	ip netns add "$1"
	ip link add "to$1" up master lan type veth peer name eth0 netns "$1"
	# shellcheck disable=SC2086
	ip -n "$1" address add $net$1/$length dev eth0
	ip -n "$1" link set eth0 up
	ip -n "$1" link add tunnel address "f2:a0:00:00:00:0$1" up type vxlan id "${2-1}" local "$net$1" remote ${net}1 dstport 8472
	ip -n "$1" address add "10.244.$1.1/16" dev tunnel
	ip -n "$1" neighbour add 10.244.0.1 lladdr 02:00:00:00:00:01 dev tunnel
}
known() { bridge fdb "$1" "f2:a0:00:00:00:0$2" dev $link dst "$net$3" self permanent; }

# arrives N says whether a packet of that peer comes out of a tunnel here.
iptables -t raw -N count
iptables -t raw -A PREROUTING -d 10.244.0.1 -j count
iptables -t raw -A count -j DROP
arrives() {
	iptables -t raw -Z count
	ip netns exec "$1" bash -c 'echo >/dev/udp/10.244.0.1/9'
	sleep 0.2
	! iptables -t raw -v -S count | grep -q -e '-c 0 0'
}
await() {
	for _ in $(seq 70); do
		if arrives "$2"; then [ "$1" = dropped ] || return 0; else [ "$1" = passes ] || return 0; fi
	done
	echo "$3: want that peer $2 $1"
	$tables -t security -v -S
	exit 1
}

for n in 2 3 4; do peer $n; done
peer 5 7
known add 2 2
known add 3 99
await passes 4 "a stranger, without the filter"

sh "$filter" &
running=$!
trap 'kill $running 2>/dev/null || :' EXIT
await dropped 4 "a stranger"
await passes 2 "a Node"
await passes 3 "a Node behind NAT"
await passes 5 "another overlay on the same port"
known add 4 4
await passes 4 "a Node that has joined"
ip -n 2 link set tunnel address f2:a0:00:00:00:22
ip -n 2 neighbour replace 10.244.0.1 lladdr 02:00:00:00:00:01 dev tunnel
await passes 2 "a Node with a new link"
known del 4 4
await dropped 4 "a Node that has left"
$tables -t security -F
await dropped 4 "after a firewall's reload"

kill $running
sh "$filter" off
await passes 4 "a stranger, once the filter has stopped"
[ "$($tables -t security -S | grep -c HA-INSTALL)" = 0 ]

sh "$filter" &
running=$!
await dropped 4 "a stranger, after a restart"
ip link delete $link
ip link add successor address 02:00:00:00:00:01 up type vxlan id 1 local ${net}1 dstport 8472 nolearning
await passes 4 "another pod network on the same port"
