# shellcheck shell=sh
# Prints the static pods that the host's kubeadm makes of the documents in a file, each after a line "---".
# Without a phase, it prints the release of the documents if that is also kubeadm's, and else nothing.
# Arguments: documents, phases such as "etcd local".
set -eu
documents=$1
shift
if [ $# = 0 ]; then
	grep -xF "kubernetesVersion: $(kubeadm version -o short)" "$documents" || true
	exit
fi
KUBEADM_INIT_DRYRUN_DIR=$(mktemp -d -p /run)
export KUBEADM_INIT_DRYRUN_DIR
trap 'rm -rf "$KUBEADM_INIT_DRYRUN_DIR"' EXIT
for phase; do
	kubeadm init phase "${phase% *}" "${phase#* }" --dry-run --config "$documents" >/dev/null
done
find "$KUBEADM_INIT_DRYRUN_DIR" -name '*.yaml' -exec echo --- ';' -exec cat {} ';'
