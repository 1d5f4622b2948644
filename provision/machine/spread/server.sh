# shellcheck shell=bash
# The server that offer.sh starts. A request is one line: the key, then the SHA-256 of each file.
# The answer is the line "ok" and the files' bytes. Any other request gets no byte.
set -euf
mode=$1 dir=$2

if [ "$mode" = listen ]; then
	lock=$3 address=$4 port=$5
	case $address in *:*) address="[$address]" ;; esac
	SYSTEMD_LOG_LEVEL=warning systemd-socket-activate --accept --inetd --listen="$address:$port" /bin/bash "$0" answer "$dir" &
	# The kernel frees the cluster's lock however the run ends. systemd then kills the rest.
	flock --shared "$lock" true &
	wait -n
	exit
fi

exec 2>/dev/null
read -r -t 10 -n 65536 -a words
[ "$(sha256sum <<<"${words[0]}")" = "$(<"$dir/digest")" ]
sums=("${words[@]:1}")
cd "$dir"
for sum in "${sums[@]}"; do
	[[ $sum =~ ^[0-9a-f]{64}$ && -f $sum ]] || exit 1
done
echo ok
[ ${#sums[@]} -eq 0 ] || exec cat -- "${sums[@]}"
