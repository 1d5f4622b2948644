# shellcheck shell=sh disable=SC2015
# Functions that print what a host's next boot will do, as key=value lines. Reads only.
# status runs them on every node, so they start few processes.
LC_ALL=C
export LC_ALL
emit() { printf '%s=%s\n' "$1" "$2"; }
lines() { while IFS= read -r line || [ -n "$line" ]; do emit "$1" "$line"; done; }
have() { command -v "$1" >/dev/null 2>&1; }
newline=${IFS#??}

# each_match calls the function $1 for each line of the files $3... that matches $2. It passes the
# file, and then the words of the line, which an equals sign divides too.
each_match() {
	have grep || return
	visit=$1 pattern=$2 blanks=$IFS
	shift 2
	matches=$(exec grep -HsE -e "$pattern" -- "$@")
	set -f
	IFS=$newline
	for match in $matches; do
		IFS="$blanks="
		# shellcheck disable=SC2086 # one argument for each word
		set -- "${match%%:*}" ${match#*:}
		IFS=$blanks
		"$visit" "$@"
	done
	IFS=$blanks
	set +f
}

masked() { [ -L "/etc/systemd/system/$1" ] && [ "$(readlink "/etc/systemd/system/$1")" = /dev/null ]; }

# systemd's gpt-auto-generator turns on a swap partition of the root's disk, unless fstab names any
# swap, or the partition has the flag "no-auto" (bit 63).
gpt_swap() {
	[ -e /etc/systemd/system-generators/systemd-gpt-auto-generator ] && return
	grep -qsE '(^| )systemd\.(gpt_auto|swap)=(0|no|false|off)' /proc/cmdline && return
	lsblk -nrsp -o TYPE,NAME "$(findmnt -nv -o SOURCE /)" | sed -n 's/^disk //p' | while read -r disk; do
		lsblk -nrp -o NAME,PARTTYPE,PARTFLAGS "$disk"
	done | while read -r part type flags; do
		case $flags in 0x[89a-f]???????????????) continue ;; esac
		[ "$type" = 0657fd6d-a4ab-43c4-84e5-0933c84b4f4f ] && ! masked "dev-${part#/dev/}.swap" && echo "$part by its partition type"
	done
}

swap_at_boot() {
	if ! masked swap.target; then
		in_fstab='' device=''
		while read -r device _ type options _ || [ -n "$device" ]; do
			case $device in '#'*) continue ;; esac
			[ "$type" = swap ] || continue
			in_fstab=yes
			case $options in *noauto*) ;; *) emit swap_at_boot "$device in /etc/fstab" ;; esac
		done </etc/fstab
		[ -n "$in_fstab" ] || [ -e /run/systemd/container ] || gpt_swap | lines swap_at_boot
	fi
	for unit in /etc/systemd/system/*.wants/* /etc/systemd/system/*.requires/*.swap /usr/lib/systemd/system/*.wants/*.swap \
		/run/systemd/generator/*.wants/dev-zram*.swap; do
		case ${unit##*/} in
		*.swap | zramswap.service | zram-config.service | zram-swap.service | dphys-swapfile.service | swapspace.service | systemd-swap.service) ;;
		*) continue ;;
		esac
		case $unit in */swap.target.*/*) masked swap.target && continue ;; esac
		[ -L "$unit" ] && [ "$(systemctl is-enabled "${unit##*/}")" != masked ] && emit swap_at_boot "${unit##*/}"
	done
	[ -e /etc/waagent.conf ] && grep -qs '^ResourceDisk.EnableSwap=y' /etc/waagent.conf && emit swap_at_boot /etc/waagent.conf
} 2>/dev/null

module_line() {
	case $2:${4-}:$# in
	blacklist:* | install:*true:4 | install:*false:4) emit module_off "$3 $1" ;;
	esac
}

# A dry run of modprobe succeeds for a module that a hardening guide has disabled. A container's files do not govern the kernel.
modules_at_boot() {
	[ -e /run/systemd/container ] ||
		each_match module_line '^[[:space:]]*(blacklist|install)[[:space:]]+(overlay|br[_-]netfilter|vxlan|ip[_-]set|xt[_-])' \
			/etc/modprobe.d/*.conf /run/modprobe.d/*.conf /usr/lib/modprobe.d/*.conf
}

sysctl_line() {
	file=$1 key=$2 path=$2
	shift 2
	case $key in */*) ;; *) while case $path in *.*) ;; *) false ;; esac do path=${path%%.*}/${path#*.}; done ;; esac
	case $path in
	net/ipv6/conf/all/forwarding | net/ipv6/conf/all/disable_ipv6 | net/ipv6/conf/default/disable_ipv6) emit ipv6_setting "$file $key $*" ;;
	esac
	case $path in
	net/ipv4/ip_forward | net/ipv4/conf/all/forwarding) emit setting "$file $key $*" ;;
	*[*?]* | net/bridge/* | net/netfilter/*) ;; # these appear with a module
	*) [ -e "/proc/sys/$path" ] || emit unknown_setting "$file $key $*" ;;
	esac
}

sysctls_at_boot() { each_match sysctl_line '^[[:space:]]*[A-Za-z]' /etc/sysctl.d/*.conf /etc/sysctl.conf; }

# hosts_at_boot tells whether cloud-init writes /etc/hosts anew, and would then leave out the name $1.
hosts_at_boot() {
	have grep || return
	grep -qs manage_etc_hosts /etc/hosts && emit hosts_rewritten 1
	[ -n "$1" ] && grep -v '^[[:space:]]*#' /etc/hosts 2>/dev/null | grep -qiwF -- "$1" &&
		! grep -qsiwF -- "$1" /etc/cloud/templates/hosts.*.tmpl && emit name_in_hosts 1
}

# next_boot is all of these. $1 is the endpoint's name or "", and $2 is "ipv6" if the cluster has that.
next_boot() {
	swap_at_boot
	modules_at_boot
	[ "$2" != ipv6 ] || sysctls_at_boot
	[ -z "$1" ] || hosts_at_boot "$1"
	return 0
}
