# shellcheck shell=sh
# Makes 100 synced writes like etcd's WAL, and dd times each. It stops
# after 10 s, because a disk that slow needs no more samples. $1 is etcd's data
# directory, which need not exist yet.

LC_ALL=C; export LC_ALL
at=$1
while [ -n "$at" ] && [ ! -d "$at" ]; do
	case $at in */*) at=${at%/*} ;; *) at= ;; esac
done
file=${at%/}/.ha-install-fsync
trap 'rm -f "$file"' EXIT
trap 'exit 1' HUP INT TERM
read -r begin _ </proc/uptime
i=0
while [ "$i" -lt 100 ]; do
	dd if=/dev/zero of="$file" bs=2300 count=1 seek="$i" conv=notrunc oflag=dsync 2>&1 || exit 1
	i=$((i + 1))
	read -r now _ </proc/uptime
	[ $((${now%.*} - ${begin%.*})) -lt 10 ] || break
done
