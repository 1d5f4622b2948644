# shellcheck shell=sh
# Prints the static pods that the host's kubeadm makes of the documents in a file, each after a line "---".
# It prints nothing if that kubeadm is of another release, which would write other pods.
# Argument: documents.
set -eu
documents=$1
grep -qxF "kubernetesVersion: $(kubeadm version -o short)" "$documents" || exit 0
KUBEADM_INIT_DRYRUN_DIR=$(mktemp -d -p /run)
export KUBEADM_INIT_DRYRUN_DIR
trap 'rm -rf "$KUBEADM_INIT_DRYRUN_DIR"' EXIT
kubeadm init phase etcd local --dry-run --config "$documents" >/dev/null
kubeadm init phase control-plane all --dry-run --config "$documents" >/dev/null
find "$KUBEADM_INIT_DRYRUN_DIR" -name '*.yaml' -exec echo --- ';' -exec cat {} ';'
