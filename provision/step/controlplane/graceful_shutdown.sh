# shellcheck shell=sh
# Shuts the API server down gracefully, so its clients move while it can
# still answer. The kubelet starts a new one, which no balancer uses. $1 is an argument
# that identifies the process.
# shellcheck disable=SC2086 # $old is a list of PIDs

set -eu
__STOP_PROCESS__
__REFUSE_NEW__
__LONGER__
old=$(processes kube-apiserver "$1")
[ -n "$old" ] || exit 0
grace=__API_SERVER_EXIT_POLLS__
for p in $old; do
	grace=$(longer "$p" "$grace")
	refuse_new "$p"
done
kill -s TERM $old 2>/dev/null || exit 0
for _ in $(seq "$grace"); do
	left=
	for p in $old; do
		[ -d "/proc/$p" ] && left=$p
	done
	[ -n "$left" ] || exit 0
	sleep __POLL_SECONDS__
done
