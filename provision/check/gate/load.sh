# shellcheck shell=sh
# Prints how far this host's etcd and API server have come with their data, all in bytes:
#
#   COMPONENT memory BYTES    its own memory
#   COMPONENT mapped BYTES    the pages of files that it has in memory
#   COMPONENT read BYTES      what it has read from the disk
#   etcd file BYTES NAME      each file that it has open in member/snap
#
# Arguments: one that identifies the etcd process, and one for the API server. Processes and files
# may vanish while this runs, so it ignores what it cannot read.
etcd_argument=$1
api_argument=$2

for process in /proc/[0-9]*; do
	{ read -r name <"$process/comm"; } 2>/dev/null || continue
	case $name in
	etcd) argument=$etcd_argument ;;
	kube-apiserver) argument=$api_argument ;;
	*) continue ;;
	esac
	grep -qzxF -e "$argument" "$process/cmdline" 2>/dev/null || continue
	cat "$process/status" "$process/io" 2>/dev/null | while read -r field count _; do
		case $field in
		RssAnon:) echo "$name memory $((count * 1024))" ;;
		RssFile:) echo "$name mapped $((count * 1024))" ;;
		read_bytes:) echo "$name read $count" ;;
		esac
	done
	[ "$name" = etcd ] || continue
	find "$process/fd" -lname '*/member/snap/*' -printf '%p %l\n' 2>/dev/null | while read -r descriptor file; do
		size=$(stat -L -c %s "$descriptor" 2>/dev/null) || continue
		echo "etcd file $size ${file##*/}"
	done
done
exit 0
