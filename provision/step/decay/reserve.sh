# shellcheck shell=sh
# Reserves the addresses of running sandboxes again, as host-local would.
# Arguments: directory, which is host-local's, then pairs of a sandbox's ID and an address.
set -eu
mkdir -p "$1"
cd "$1"
shift
exec 9>>lock
flock --wait 30 9
umask 077
while [ $# -gt 0 ]; do
	[ -s "$2" ] || printf '%s\r\neth0' "$1" >"$2"
	shift 2
done
