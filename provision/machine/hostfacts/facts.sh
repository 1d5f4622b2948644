# shellcheck shell=sh disable=SC2012,SC2015,SC2154 # find may be missing; apt-config assigns $reboot
# Facts of one host, as key=value lines; a repeated key is a list. Reads only.
# Asks nothing beyond a POSIX sh and coreutils; what else is there is used.
# $1 etcd's data directory, $2 a DNS name to resolve ("" for none),
# $3 the kubelet's resolvConf ("" for kubeadm's choice), $4... TCP ports.
# It follows the functions of next_boot.sh.
__NEXT_BOOT__
first() {
	[ -r "$2" ] || return
	line=
	IFS= read -r line 2>/dev/null <"$2"
	emit "$1" "$line"
}
# said_by is lines for a command's output. It costs one process less than a pipe, and no slow reads.
said_by() {
	set -f
	key=$1 usual=$IFS IFS=$newline
	shift
	# shellcheck disable=SC2046 # one argument for each line
	set -- $(exec "$@" 2>/dev/null)
	IFS=$usual
	set +f
	for line; do emit "$key" "$line"; done
}
# nearest sets $at to $1, or to the nearest directory above it that exists.
nearest() {
	at=$1
	while [ -n "$at" ] && [ ! -d "$at" ]; do
		case $at in */*) at=${at%/*} ;; *) at= ;; esac
	done
	at=${at:-/}
}
# only passes the lines that match $1, or all of them without grep. It spares the shell's slow reads.
only() { if have grep; then grep -E "$1"; else cat; fi; }

# The second stamp is the last line: the two bracket what the host took itself.
emit clock_begin "$(date +%s.%N)"
etcd=$1 name=$2 resolv=$3
shift 3

read -r kernel hostname release machine <<END
$(uname -snrm)
END
emit kernel "$kernel"
emit machine "$machine"
emit hostname "$hostname"
emit cores "$(nproc 2>/dev/null)"
[ -r /etc/os-release ] && lines os </etc/os-release
[ -r /proc/meminfo ] && while read -r key value unit; do
	[ "$key" = MemTotal: ] && emit memory_kb "$value" && break
done </proc/meminfo
[ -d /run/systemd/system ] && emit systemd 1
first container /run/systemd/container
first boot_id /proc/sys/kernel/random/boot_id
first machine_id /etc/machine-id
first product_uuid /sys/class/dmi/id/product_uuid
[ -r /proc/swaps ] && lines swap </proc/swaps
first selinux /sys/fs/selinux/enforce
if first cgroup_controllers /sys/fs/cgroup/cgroup.controllers; then
	emit cgroup_fs cgroup2fs
else
	emit cgroup_fs "$(stat -f -c %T /sys/fs/cgroup 2>/dev/null)"
fi

# A command that the product runs on hosts, or that kubeadm insists on.
for tool in sh tar sha256sum stat env systemd-run systemctl dpkg dnf mount losetup cp ip perl; do
	have "$tool" && emit tool "$tool"
done

# test -w of root is false only where the mount itself is read-only.
for path in / /etc /var/lib /usr/local/bin; do
	nearest "$path"
	[ -w "$at" ] || emit readonly "$path"
done
for key in net/ipv4/ip_forward net/netfilter/nf_conntrack_max net/ipv6/conf/all/forwarding net/ipv6/conf/default/disable_ipv6; do
	file=/proc/sys/$key
	[ -e "$file" ] || continue
	case $key in # the shell reads byte by byte, and such a file ends after the first
	*_max) emit "sysctl_$key" "$(head -n 1 "$file" 2>/dev/null)" ;;
	*) first "sysctl_$key" "$file" ;;
	esac
	[ -w "$file" ] && emit sysctl_writable "$key"
done

# A module is there when loaded, built in, or when modprobe would find it.
emit kernel_release "$release"
have dnf && have rpm && rpm --query kernel-core kernel-modules-extra 2>/dev/null | lines kernel_package
[ -r "/lib/modules/$release/modules.dep" ] && emit modules_known 1
for module in overlay br_netfilter vxlan ip_set ip_set_hash_ip ip_set_hash_net xt_set xt_physdev xt_NFLOG xt_limit xt_multiport xt_conntrack xt_comment xt_TPROXY xt_CT xt_mark xt_socket; do
	if [ -d "/sys/module/$module" ]; then
		emit module "$module"
	elif [ -d "/lib/modules/$release" ] && have modprobe && modprobe -n -q "$module" 2>/dev/null; then
		emit module "$module"
	else
		for list in modules.builtin modules.dep; do
			[ -r "/lib/modules/$release/$list" ] || continue
			case $(cat "/lib/modules/$release/$list") in
			*/"$module".ko*) emit module "$module" && break ;;
			esac
		done
	fi
done
modules_at_boot
[ -e /proc/sys/net/bridge/bridge-nf-call-iptables ] && emit module br_netfilter
[ -r /proc/filesystems ] && while read -r dev fs; do
	[ "$fs$dev" = overlay"nodev" ] && emit module overlay
done </proc/filesystems

# path, then what df says of the nearest directory that exists.
disks() {
	for path in / "$etcd" /var/lib/containerd /var/lib/kubelet /etc/kubernetes; do
		nearest "$path"
		set -- "$@" "$at"
	done
	said=$(df -k --output=size,avail,itotal,iavail,target "$@" 2>/dev/null) || return
	for path in / "$etcd" /var/lib/containerd /var/lib/kubelet /etc/kubernetes; do
		said=${said#*"$newline"}
		emit disk "$path ${said%%"$newline"*}"
	done
}
disks

if have ip; then
	said_by addr ip -o addr show
	said_by routed ip -4 route show
	said_by routed6 ip -6 route show
	said_by neighbour ip -s neigh show
	# The interfaces that the kernel configures from router advertisements. systemd-networkd and
	# NetworkManager read those themselves, and set accept_ra to 0.
	learnt=
	while read -r _ _ _ scope _; do # only a host with a global address has use for them
		[ "$scope" = 00 ] && learnt=$(ip -6 route show proto ra && ip -6 -o addr show scope global dynamic) && break
	done 2>/dev/null </proc/net/if_inet6
	for file in /proc/sys/net/ipv6/conf/*/accept_ra; do
		link=${file%/accept_ra}
		link=${link##*/}
		case $link in all | default | lo | veth* | cali* | lxc* | cni0 | flannel*) continue ;; esac
		accepts=
		read -r accepts <"$file" # it has one digit, so the shell gets all of it
		case $accepts:$learnt in 2:* | 1:*" $link "*) emit advertised "$link" ;; esac
	done 2>/dev/null
else
	[ -r /proc/net/fib_trie ] && lines fib </proc/net/fib_trie
	[ -r /proc/net/route ] && lines route </proc/net/route
	[ -r /proc/net/if_inet6 ] && lines inet6 </proc/net/if_inet6
fi
for file in /sys/class/net/*/address; do
	link=${file%/address}
	[ -r "$file" ] && IFS= read -r mac <"$file" && emit mac "${link##*/} $mac"
	[ -e "/sys/bus/pci/drivers/vmxnet3" ] && [ -e "$link/device" ] && case $(readlink "$link/device/driver") in */vmxnet3) emit vmxnet3 "${link##*/}" ;; esac
	case ${link##*/} in veth* | cali* | lxc*) ;; *) read -r mtu <"$link/mtu" && emit mtu "${link##*/} $mtu" ;; esac
done 2>/dev/null

# Listening sockets on the ports asked for, and who holds them. A busy node has many thousands of
# sockets and open files.
inodes='' held=''
sockets() { if have grep; then exec grep -hF ':0000 0A ' "$@"; else exec cat "$@"; fi; }
[ $# -eq 0 ] || listening=$(sockets /proc/net/tcp /proc/net/tcp6 2>/dev/null)
for port in "$@"; do
	while read -r _ local _ state _ _ _ _ _ inode _; do
		[ "$state" = 0A ] && [ $((0x${local##*:})) -eq "$port" ] || continue
		emit listen "$port ${local%:*} $inode"
		inodes="$inodes $inode" held="$held|socket:.$inode]"
	done <<-END
		$listening
	END
done
if [ -n "$inodes" ]; then
	ls -ln /proc/[0-9]*/fd 2>/dev/null | only "^/proc/$held" | while IFS= read -r line; do
		case $line in
		/proc/*) pid=${line#/proc/} pid=${pid%%/*} ;;
		*'socket:['*)
			inode=${line##*'socket:['} inode=${inode%%]*}
			case "$inodes " in
			*" $inode "*) IFS= read -r comm <"/proc/$pid/comm" && emit socket "$inode $pid $comm" ;;
			esac
			;;
		esac
	done 2>/dev/null
fi

# Traces of a cluster: this one's or another's.
for path in /etc/kubernetes/admin.conf /etc/kubernetes/super-admin.conf /etc/kubernetes/kubelet.conf \
	/etc/kubernetes/bootstrap-kubelet.conf /etc/kubernetes/controller-manager.conf /etc/kubernetes/scheduler.conf \
	"$etcd/member" /var/lib/kubelet/config.yaml /var/lib/rancher/k3s/server /var/lib/rancher/k3s/agent \
	/var/lib/rancher/rke2 /var/lib/k0s /var/snap/microk8s/current; do
	[ -e "$path" ] && emit file "$path"
done
for path in /etc/kubernetes/manifests/* /etc/kubernetes/pki/* /etc/kubernetes/pki/etcd/* /var/lib/kubelet/pki/*; do
	[ -f "$path" ] && emit file "$path"
done
[ -f /etc/kubernetes/pki/ca.crt ] && emit ca "$(base64 -w 0 /etc/kubernetes/pki/ca.crt)"
[ -f /var/lib/ha-install/cluster.json ] && emit journal "$(base64 -w 0 /var/lib/ha-install/cluster.json)"

# Other runtimes by their sockets; firewalls by systemd, which says nothing when it does not run.
for socket in /run/containerd/containerd.sock /run/docker.sock /run/crio/crio.sock /run/cri-dockerd.sock; do
	[ -S "$socket" ] && emit runtime "$socket"
done
units=
if [ -d /run/systemd/system ] && have systemctl; then
	units=$(systemctl list-units --state active --plain --no-legend --full \
		firewalld.service nftables.service fapolicyd.service docker.service systemd-resolved.service 2>/dev/null)
fi
active() { case $units in *"$1.service "*) ;; *) false ;; esac }
for unit in firewalld nftables; do
	active "$unit" && emit firewall "$unit"
done
active fapolicyd && emit service fapolicyd
[ -e /usr/lib/systemd/system/nm-cloud-setup.service ] &&
	[ "$(systemctl is-enabled nm-cloud-setup.service 2>/dev/null)" = enabled ] && emit service nm-cloud-setup
[ -d /etc/fapolicyd ] && have grep && grep -hs '^allow perm=any all : dir=' /etc/fapolicyd/compiled.rules | lines fapolicyd_rule
have ufw && [ -r /etc/ufw/ufw.conf ] && lines ufw </etc/ufw/ufw.conf

if [ -S /run/docker.sock ] && active docker; then # asking would start it
	timeout 3 docker ps -q 2>/dev/null | lines container_id
fi
if [ -r /var/lib/kubelet/config.yaml ]; then
	said_by node_ip sed -n 's/.*--node-ip=\([^" ]*\).*/\1/p' /var/lib/kubelet/kubeadm-flags.env
elif have iptables-save; then
	iptables-save 2>/dev/null | sed -nE 's/^:(cali|CILIUM|WEAVE|ANTREA|OVN)[-_].*/\1/p' | sort -u | lines pod_rules
fi

# What happens at the next boot, or in some night.
swap_at_boot
sysctls_at_boot
hosts_at_boot "$name"
if have unattended-upgrade; then
	eval "$(apt-config shell upgrade APT::Periodic::Unattended-Upgrade reboot Unattended-Upgrade::Automatic-Reboot/b)"
	[ "${upgrade:-0}" = 0 ] || { emit auto upgrade; [ "$reboot" != true ] || emit auto reboot; }
elif have dnf-automatic; then
	if [ -L /etc/systemd/system/timers.target.wants/dnf-automatic-install.timer ] ||
		{ [ -L /etc/systemd/system/timers.target.wants/dnf-automatic.timer ] && grep -qsiE '^apply_updates *= *(yes|true|1)' /etc/dnf/automatic.conf; }; then
		emit auto upgrade
		grep -qsE '^reboot *= *when' /etc/dnf/automatic.conf && emit auto reboot
	fi
fi

# What pods depend on: the name servers that CoreDNS forwards to, and pod networks.
if [ -z "$resolv" ]; then
	resolv=/etc/resolv.conf
	active systemd-resolved && resolv=/run/systemd/resolve/resolv.conf
fi
emit resolv_conf "$resolv"
[ -r "$resolv" ] && lines resolv <"$resolv"
for path in /etc/cni/net.d/*.conf /etc/cni/net.d/*.conflist /etc/cni/net.d/*.json; do
	[ -f "$path" ] && emit cni "$path"
done

# sudo resolves the host's own name on every command.
if have getent; then
	timeout 2 getent ahosts "$hostname" >/dev/null 2>&1 || emit nameless 1
fi
if [ -n "$name" ] && have getent; then
	timeout 3 getent ahosts "$name" 2>/dev/null | lines resolved
	emit resolved_asked 1
fi
emit clock_end "$(date +%s.%N)"
