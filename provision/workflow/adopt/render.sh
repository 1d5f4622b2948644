# shellcheck shell=sh
# Prints the static pods that the host's own kubeadm makes of the documents in $1.
# shellcheck disable=SC2044 # the names are mktemp's and kubeadm's

set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
printf %s "$1" >"$dir/config"
export KUBEADM_INIT_DRYRUN_DIR="$dir"
kubeadm init phase etcd local --dry-run --config "$dir/config" >/dev/null
kubeadm init phase control-plane all --dry-run --config "$dir/config" >/dev/null
for file in $(find "$dir" -name '*.yaml'); do
	echo ---
	cat "$file"
done
