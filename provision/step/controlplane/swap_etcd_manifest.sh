# shellcheck shell=sh
# Changes the manifest of etcd while the kubelet is stopped: a
# running kubelet takes over 40 s to act on it, one that starts acts at once.
#
# It first stops all four static pods, so the kubelet starts etcd and the API server
# together, in 4 s. Each would cause trouble if left running. The old etcd would stay
# until the kubelet reaches the API server, and the new one would crash once on its port
# (18 s). An API server that outlives its etcd reports ready while some etcd clients still
# back off, and fails writes for seconds. A controller manager or scheduler that outlives
# its API server stays leader but sees no new pod for 10 s.
#
# If $6 is "leave", the API server shuts down gracefully: it reports not ready, keeps
# serving briefly, sends its clients elsewhere and exits. It is killed after 30 s, as the
# kubelet would do. "now" kills it at once.
#
# If kubectl is installed, the mirror pods are deleted through the endpoint. Otherwise the
# kubelet deletes them itself, which can block it for 34 s.
#
#	$1 the new manifest, in a directory that is removed once empty
#	$2 where it belongs   $3 the node's name
#	$4 $5 arguments that tell this host's etcd and API server from others
# shellcheck disable=SC2034 # stop_components.sh reads these variables

set -eu
node=$3 etcd=$4 api=$5
case $6 in
leave) grace=__API_SERVER_EXIT_POLLS__ ;;
*) grace=1 ;;
esac
__STOP_COMPONENTS__
mv -f -- "$1" "$2"
rmdir -- "${1%/*}" 2>/dev/null || :
