# shellcheck shell=sh
# Gathers a host's status data in one round trip. Its arguments are
# "disk=DIRECTORY", "etcd=MANIFEST", "journals=DIRECTORY" and "cert=FILE" (PEM or kubeconfig), without spaces.
# Private keys never leave the host. One process handles all arguments of a kind, because
# process startup dominates on a busy host.
# shellcheck disable=SC2086 # lists are split into words on purpose

LC_ALL=C
export LC_ALL
date +clock_begin=%s.%N
read -r boot </proc/sys/kernel/random/boot_id && read -r init </proc/1/stat && echo "boot=$boot" && echo "init=$init"
while read -r key value rest; do
	case $key in
	MemTotal:) total=$value ;;
	MemAvailable:) echo "memory=$total $value" && break ;;
	esac
done </proc/meminfo
read -r up rest </proc/uptime && echo "uptime=$up"
certs=
disks=
for arg; do
	path=${arg#*=}
	[ -e "$path" ] || continue
	case $arg in
	disk=*)
		disks="$disks $path"
		;;
	etcd=*) # without its data it makes the directory, but no log
		for log in /var/lib/etcd/member/wal/*.wal; do
			[ -e "$log" ] || echo "etcd=empty"
			break
		done
		;;
	journals=*)
		stat -c 'journal=%Y %n' -- "$path"/*.jsonl 2>/dev/null
		;;
	cert=*)
		certs="$certs $path"
		[ -s "$path" ] || echo "cert=$path" # awk skips an empty file
		;;
	esac
done
[ -z "$disks" ] || df -k --output=size,avail,file $disks | while read -r total free path; do
	[ "$path" = File ] || echo "disk=$total $free $path"
done
[ -z "$certs" ] || awk 'FNR == 1 { on = 0; print "cert=" FILENAME }
/^-----BEGIN CERTIFICATE-----/ { on = 1 }
on { print }
/^-----END CERTIFICATE-----/ { on = 0 }
$1 == "client-certificate-data:" { print "data=" $2 }' $certs
exit 0
