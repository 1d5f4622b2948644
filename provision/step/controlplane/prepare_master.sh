# shellcheck shell=sh
# Generates the leaf certificates and kubeconfigs; kubeadm reuses valid
# ones. etcd's directory is known to hold no member, but may be a non-empty mount point.

set -eu
kubeadm init phase preflight --config "$1" --ignore-preflight-errors DirAvailable--var-lib-etcd
kubeadm init phase certs all --config "$1"
for name in admin kubelet controller-manager scheduler; do
	kubeadm init phase kubeconfig "$name" --config "$1"
done
