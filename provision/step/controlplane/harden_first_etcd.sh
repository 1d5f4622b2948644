# shellcheck shell=sh
# Stops the kubelet and etcd, and writes etcd's final manifest. kubeadm init
# starts both again. $2 is an argument that identifies this host's etcd process.

set -eu
systemctl stop kubelet.service
__STOP_PROCESS__
stop_etcd "$2"
kubeadm init phase etcd local --config "$1"
