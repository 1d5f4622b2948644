# shellcheck shell=sh
# Frees reserved addresses, unless a sandbox has one or is about to get it.
# Arguments: directory, which is host-local's, then the addresses.
set -eu
directory=$1
shift
cd "$directory"
exec 9>>lock
flock --wait 30 9 # host-local reserves nothing meanwhile

# containerd lists a sandbox before it asks for an address. Before 1.7, only as a container.
known=$(timeout 20 ctr -n k8s.io containers list --quiet)
known="$known $(timeout 20 ctr -n k8s.io sandboxes list 2>/dev/null || :)"

is_needed() {
	id=$(head -n 1 "$1" | tr -d '\r')
	[ "${#id}" = 64 ] || return 1
	case $known in *"$id"*) ;; *) return 1 ;; esac
	result=/var/lib/cni/results/${directory##*/}-$id-eth0
	[ ! -e "$result" ] || grep -qF "\"address\":\"$1/" "$result"
}

for address; do
	[ ! -e "$address" ] || is_needed "$address" || rm -f "$address"
done
