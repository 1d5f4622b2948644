# shellcheck shell=sh
# Writes etcd's manifest and starts the kubelet with only that pod. On a
# bare host it also configures the kubelet. It first stops a running etcd, whose quota
# may have been raised since. A master that was held until it had the new data may start now.
#
#	$1 kubeadm's configuration  $2 an argument that identifies this host's etcd

set -eu
systemctl stop kubelet.service
kubeadm init phase etcd local --config "$1"
__STOP_PROCESS__
stop_etcd "$2"
rm -f __KUBELET_HOLD_FILE__
if [ -e __KUBELET_CONFIG__ ]; then systemctl start kubelet.service; else kubeadm init phase kubelet-start --config "$1"; fi
