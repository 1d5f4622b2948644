# shellcheck shell=sh
# Marks the Node as control plane. It retries the certificate switch, in case
# the host crashed right after etcd's final manifest was written.

set -eu
__KUBELET_ROTATION__
kubeadm init phase mark-control-plane --config "$1"
