# shellcheck shell=sh
# Prints the etcd manifests with the peer URL $1, also those that an interrupted run has moved aside.

grep -lsF -e "--initial-advertise-peer-urls=$1" /etc/kubernetes*/manifests/etcd.yaml; exit 0
