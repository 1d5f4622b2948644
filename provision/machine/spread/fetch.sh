# shellcheck shell=bash
# Fetches files from another host. That host's key comes on standard input. After the named
# arguments come four for each file: its path, SHA-256, size and mode. A file gets its name only
# when its sum is right and it is on the disk. Prints the paths that changed.
# Ends with 41 if the sender cannot be reached, 42 if it stops sending, and 43 if a sum is wrong.
# It follows the functions of package sums.
__SUMS__
set -euo pipefail
address=$1 port=$2 connect_seconds=$3 stall_seconds=$4 pause_seconds=$5
shift 5
read -r key
piece=$((8 << 20)) # bytes between two flushes: etcd's own flushes wait for ours
part='' store=''
# A server that has stopped meanwhile can no longer delete the archives, which are named by their sums.
trap '[ -z "$part" ] || rm -f -- "$part"; [ -z "$store" ] || [ -e "$store/server" ] || rm -rf -- "$store"' EXIT

fail() {
	echo "$2" >&2
	exit "$1"
}

has_sum() {
	local sum
	sum=$(openssl dgst -sha256 -r <"$1" 2>/dev/null || sha256sum <"$1")
	[ "${sum%% *}" = "$2" ]
}

receive() {
	local path=$1 sum=$2 size=$3 mode=$4 left said
	[[ $path != */shared/"$sum" ]] || store=${path%/*}
	(umask 022 && mkdir -p -- "${path%/*}")
	part=${path%/*}/.${path##*/}.ha-install-part # an upload has the same name, and deletes a leftover
	rm -f -- "$part"
	(umask 077 && : >"$part")
	for ((left = size; left > 0; left -= piece)); do
		said=$(timeout "$stall_seconds" dd of="$part" bs=$((left < piece ? left : piece)) count=1 \
			iflag=fullblock oflag=append conv=notrunc,fdatasync status=none <&3 2>&1) ||
			case $?:$said in
			124:*) fail 42 "it sent too little for $stall_seconds s" ;;
			*'reset by peer'*) fail 42 "it closed the connection" ;;
			*) fail 1 "$said" ;;
			esac
		[ "$pause_seconds" = 0 ] || sleep "$pause_seconds"
	done
	[ "$(stat -c %s -- "$part")" = "$size" ] || fail 42 "it closed the connection"
	has_sum "$part" "$sum" || fail 43 "$path arrived with a wrong checksum"
	chmod -- "$mode" "$part"
	sync -d -- "$part"
	rename_verified "$part" "$path" "$sum"
	sync -d -- "${path%/*}/"
	echo "$path"
}

files=() sums=()
while [ $# -gt 0 ]; do
	if [ ! -f "$1" ] || [ "$(stat -L -c '%s %a' -- "$1")" != "$3 $4" ] || ! has_sum "$1" "$2"; then
		files+=("$1" "$2" "$3" "$4") sums+=("$2")
	fi
	shift 4
done
[ ${#sums[@]} -gt 0 ] || exit 0

# bash cannot limit the time of a connect, so a child tries first.
# shellcheck disable=SC2016
said=$(timeout "$connect_seconds" bash -c ': <"/dev/tcp/$1/$2"' connect "$address" "$port" 2>&1) ||
	{ said=${said##*: } && fail 41 "${said:-no answer within $connect_seconds s}"; }
exec 3<>"/dev/tcp/$address/$port" || fail 41 "the connection failed"
echo "$key ${sums[*]}" >&3
if ! read -r -t "$stall_seconds" -n 16 answer <&3 || [ "$answer" != ok ]; then fail 42 "it did not accept the request"; fi
set -- "${files[@]}"
while [ $# -gt 0 ]; do
	receive "$1" "$2" "$3" "$4"
	shift 4
done
