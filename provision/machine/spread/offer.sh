# shellcheck shell=bash
# Makes this host serve files to those that know a key, and prints the free KiB where it keeps
# archives. The key comes on standard input. After the named arguments come two for each file:
# its SHA-256 and its path. A repeated call with the same key only adds files.
set -euo pipefail
dir=$1 unit=$2 lock=$3 rule=$4 address=$5 port=$6 server=$7
shift 7
umask 077
read -r key
digest=$(sha256sum <<<"$key")

answers() {
	# shellcheck disable=SC2016
	timeout 5 bash -c 'read -r key && exec 3<>"/dev/tcp/$1/$2" && echo "$key" >&3 && read -r -n 16 answer <&3 && [ "$answer" = ok ]' \
		ask "$address" "$port" <<<"$key" 2>/dev/null
}

start() {
	systemctl stop "$unit" 2>/dev/null || true
	rm -rf -- "$dir"
	mkdir -- "$dir"
	# The unit deletes the directory when it stops. After a power loss, this rule does.
	{ printf 'R! %s\n' "$dir" "$rule" >"$rule" && sync -d -- "$rule"; } 2>/dev/null || true
	printf '%s\n' "$digest" >"$dir/digest"
	printf '%s' "$server" >"$dir/server"
	# The file "server" goes first: by its absence, fetch.sh knows that it must clean up itself.
	systemd-run --quiet --collect --unit="$unit" --description="ha-install passes software to other hosts" \
		--property=TasksMax=64 --property=TimeoutStopSec=5 --property="ExecStopPost=/bin/rm -rf $dir/server $dir $rule" \
		/bin/bash "$dir/server" listen "$dir" "$lock" "$address" "$port"
	for ((SECONDS = 0; SECONDS < 10; )); do
		if answers; then return; fi
		[ -e "$dir/server" ] || break
		sleep 0.05
	done
	systemctl stop "$unit" 2>/dev/null || true
	echo "cannot listen on port $port of $address" >&2
	return 1
}

if [ "$(cat "$dir/digest" 2>/dev/null)" != "$digest" ] || ! answers; then start; fi
while [ $# -gt 0 ]; do
	[ -f "$2" ] || { echo "$2 is gone" >&2; exit 1; }
	[ "$2" -ef "$dir/$1" ] || ln -sfT -- "$2" "$dir/$1"
	shift 2
done
df -Pk -- "$dir" | { read -r _ && read -r _ _ _ free _ && echo "$free"; }
