# shellcheck shell=sh
# Starts the kubelet with only etcd. $2 lists the preflight errors to ignore.

set -eu
kubeadm init phase preflight --config "$1" --ignore-preflight-errors "$2"
kubeadm init phase certs all --config "$1"
kubeadm init phase kubeconfig all --config "$1"
__START_LEARNER__
