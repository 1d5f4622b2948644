# shellcheck shell=sh
# Starts the kubelet with only etcd. This first manifest lists the other
# members, so that etcd can find the cluster.

set -eu
kubeadm init phase etcd local --config "$1"
kubeadm init phase kubelet-start --config "$1"
