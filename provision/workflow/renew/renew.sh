# shellcheck shell=sh
# Has kubeadm renew certificates with the CA set on disk, which needs no API.
# It then restarts the four static pods. kubeadm overwrites files in place, so the script
# checks free space first.
#
#	$1 kubeadm's configuration   $2 the node's name
#	$3 $4 arguments that identify this host's etcd and API server; an empty $3
#	leaves etcd running
#	$5 mode   $6... kubeadm's names of the certificates
# shellcheck disable=SC2034 # stop_components.sh reads these variables

set -eu
config=$1 node=$2 etcd=$3 api=$4 how=$5
shift 5
__ROOM__
room /etc/kubernetes
for name; do kubeadm certs renew "$name" --config "$config"; done
case $how in
files) exit 0 ;;
leave) grace=__API_SERVER_EXIT_POLLS__ ;;
*) grace=0 ;;
esac
__STOP_COMPONENTS__
