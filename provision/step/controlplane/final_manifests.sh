# shellcheck shell=sh
# Writes etcd's final manifest, once etcd has data, and the other static
# pods. The final manifest lists only this member. If it listed peers and the data were
# lost, etcd would fetch its old ID from them and vote with an empty log. Without peers it
# exits instead.
#
# etcd's manifest is written last: while it lists peers, a rerun repeats the script. The
# kubelet is stopped because a running one takes over 40 s to act on a change; a starting
# one acts at once. $2 is an argument that identifies this host's etcd process.
#
# kubeadm restarts the kubelet after switching it to its rotating certificate.

set -eu
__KEEP__
trap 'systemctl start kubelet.service' EXIT
systemctl stop kubelet.service
__STOP_PROCESS__
stop_etcd "$2"
kubeadm init phase control-plane all --config "$1"
keep "$1" __SETTINGS_FILE__
kubeadm init phase etcd local --config "$1"
__KUBELET_ROTATION__
