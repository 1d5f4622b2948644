# shellcheck shell=sh
# Prints what pods need in a node's kernel and in /run. Reads only, and asks no daemon, so it cannot hang.
# Arguments: network (flannel, cilium or other), then the families (4, 6).
#
# The order matters while pods come and go. containerd stores a sandbox's result after its network is complete,
# and ends the sandbox's process before it takes that network down. So whatever is missing between listing the
# results and finding the process alive is really missing.
LC_ALL=C
export LC_ALL
network=$1
shift
families=$*
set -- /var/lib/cni/results/*-eth0

# A pod's image may have chosen the other backend. Listing a legacy table that is not loaded would load it.
rules() {
	case $legacy in
	*" $1 "*)
		"$program-nft" -t "$1" -S "$2"
		"$program-legacy" --wait 1 -t "$1" -S "$2"
		;;
	*) "$program" --wait 1 -t "$1" -S "$2" ;;
	esac
}

list_family() {
	entry=$(rules nat PREROUTING) || return
	printf '%s\n' "$entry"
	if [ "$network" != other ]; then rules nat POSTROUTING || return; fi
	if [ "$network" = flannel ]; then rules filter FORWARD || return; fi
	case $entry in
	*CNI-HOSTPORT-DNAT*) rules nat CNI-HOSTPORT-DNAT || [ $? != 4 ] || return ;; # 4: another program has the lock
	esac
	echo listed
	case $entry in *KUBE-SERVICES*) return ;; esac
	case $(nft list chain "$ip" kube-proxy nat-prerouting 2>&1) in
	*"jump services"*) echo "nftables yes" ;;
	*"Error: No such file"* | *"chain nat-prerouting {"*) echo "nftables no" ;;
	esac
}

for family in $families; do
	ip=ip${family#4}
	program=${ip}tables legacy=' '
	while read -r table; do legacy="$legacy$table "; done <"/proc/net/${ip}_tables_names"
	echo "family $family"
	list_family
done 2>/dev/null

for file in /run/flannel/subnet.env /etc/cni/net.d/05-cilium.conflist; do
	[ ! -s "$file" ] || echo "file $file"
done

# The files are read with getline, because awk would stop at an argument that has gone meanwhile.
exec awk -v network="$network" '
function first(file,    line) {
	line = ""
	getline line <file
	close(file)
	return line
}
function between(text, before, after,    at) {
	if (!(at = index(text, before))) return ""
	text = substr(text, at + length(before))
	return substr(text, 1, index(text, after) - 1)
}
function word(text) { return text == "" ? "-" : text }
function base(file) { sub(/.*\//, "", file); return file }
function link(name,    flags) {
	flags = first("/sys/class/net/" name "/flags")
	return flags == "" ? "gone" : flags ~ /[13579bdf]$/ ? "up" : "down"
}
function has_bundle(id) { return id ~ /^[0-9a-f]+$/ && first(tasks id "/config.json") != "" }
function runs(id,    pid) {
	pid = first(tasks id "/init.pid")
	return pid != "" && first("/proc/" pid "/comm") != ""
}
function setting(file, pattern, value,    line) {
	while ((getline line <file) > 0) {
		if (!match(line, pattern)) continue
		value = substr(line, RSTART + RLENGTH)
		sub(/^["\047]/, "", value)
		sub(/["\047 ].*/, "", value)
	}
	close(file)
	return value
}
function sandbox(file,    json, id, net, pod, result, rest, address, addresses, unreserved, veth, state, ports, servers, exists) {
	json = first(file)
	if (!(rest = index(json, "\"result\":{"))) return
	result = rest = substr(json, rest)
	id = between(json, "\"containerId\":\"", "\"")
	net = between(json, "\"networkName\":\"", "\"")
	pod = between(json, "\"K8S_POD_NAMESPACE\",\"", "\"") "/" between(json, "\"K8S_POD_NAME\",\"", "\"")
	has_result[id] = 1
	exists = (base(between(json, "\"netns\":\"", "\"")) in netns) || first(tasks id "/init.pid") != ""
	while ((address = between(rest, "\"address\":\"", "/")) != "") {
		rest = substr(rest, index(rest, "\"address\":\"") + 1)
		addresses = addresses address ","
		if (exists) held[address] = 1
		if (net == "cbr0" && first(leases address) == "") unreserved = unreserved address ","
	}
	state = "up"
	if (match(result, /"name":"(veth|lxc)[0-9a-f]+"/)) {
		state = link(veth = substr(result, RSTART + 8, RLENGTH - 9))
		if (state == "up" && net == "cbr0" && first("/sys/class/net/cni0/brif/" veth "/port_no") == "") state = "down"
	}
	ports = index(json, "\"portMappings\":[{") ? "ports" : ""
	if (pod ~ /^kube-system\/coredns-/) servers = between(json, "\"dns\":{\"Servers\":[", "]")
	gsub(/"/, "", servers)
	if (!runs(id)) return
	running++
	if (state != "up" || (ports unreserved servers) != "")
		print "sandbox", id, word(net), pod, word(veth), state, word(ports), word(addresses), word(unreserved), word(servers)
}
function lease(file,    id) {
	id = first(file)
	sub(/\r$/, "", id)
	print ((base(file) in held) || !(id in has_result) && has_bundle(id) ? "held" : "leaked"), base(file)
}
BEGIN {
	leases = "/var/lib/cni/networks/cbr0/"
	tasks = setting("/etc/containerd/config.toml", "^state *= *", "/run/containerd") "/io.containerd.runtime.v2.task/k8s.io/"
	resolver = setting("/var/lib/kubelet/config.yaml", "^resolvConf: *", "/etc/resolv.conf")
	flags = first("/var/lib/kubelet/kubeadm-flags.env")
	for (i = 1; i < ARGC; i++) {
		if (ARGV[i] ~ /^\/run\/netns\//) netns[base(ARGV[i])] = 1
		else if (ARGV[i] ~ /\*/) continue
		else if (ARGV[i] ~ /-eth0$/) sandbox(ARGV[i])
		else if (index(ARGV[i], leases)) lease(ARGV[i])
		else if (index(flags, substr(ARGV[i], 1, length(ARGV[i]) - length(base(ARGV[i])) - 1))) resolver = setting(ARGV[i], "^resolvConf: *", resolver)
	}
	print "sandboxes", running + 0
	n = split("/var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/sysconfig/kubelet", f, " ")
	for (i = 1; i <= n; i++) resolver = setting(f[i], "^[^#]*--resolv-conf[= ]", resolver)
	while (resolver != "" && (getline <resolver) > 0) if ($1 == "nameserver") print "nameserver", $2
	if (network != "other") {
		n = split("flannel.1 flannel-v6.1 cni0 cilium_host cilium_vxlan", f, " ")
		for (i = 1; i <= n; i++) if (link(f[i]) == "up") print "link", f[i]
		while ((getline <"/proc/net/route") > 0) if ($1 != "Iface") print "route", $2, $8
		while ((getline <"/proc/net/ipv6_route") > 0) if ($2 != "80") print "route", $1, $2
	}
	# A container has the uptime of its machine, so the start of process 1 counts.
	init = first("/proc/1/stat")
	sub(/.*\) /, "", init)
	split(init, f, " ")
	uptime = first("/proc/uptime") + 0
	printf "clock %d %d\n", systime(), (uptime > f[20] / 100 ? uptime - f[20] / 100 : uptime)
}' /run/netns/* "$@" /var/lib/cni/networks/cbr0/[0-9a-f]*[.:]* /etc/ha-install-kubelet/*/*.conf
