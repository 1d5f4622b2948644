# shellcheck shell=sh
# Stops a master's kubelet and components until its next boot.
#
#	$1 $2 arguments that identify its etcd and its API server; "" leaves etcd running
# shellcheck disable=SC1007,SC2034 # stop_components.sh reads these variables, and node is empty

set -eu
node= etcd=$1 api=$2 grace=0
__STOP_COMPONENTS__
trap - EXIT
