# shellcheck shell=sh
# Reboots a host. A master first shuts its components down gracefully; systemd would kill
# them in any order. The reboot comes from a timer, so that the step can report its end.
#
#	$1 the node's name   $2 $3 arguments that identify a master's etcd and API server, or ""
# shellcheck disable=SC2034 # stop_components.sh reads these variables
# shellcheck disable=SC2016 # the timer's shell expands $0

set -eu
node=$1 etcd=$2 api=$3 grace=__API_SERVER_EXIT_POLLS__
if [ -n "$etcd" ]; then
__STOP_COMPONENTS__
fi
systemd-run --quiet --collect --on-active=2 --timer-property=AccuracySec=100ms \
	sh -c 'systemctl reboot || { rm -f __IMMINENT_FILE__; [ -z "$0" ] || systemctl start kubelet.service; }' "$etcd"
trap - EXIT
: >__IMMINENT_FILE__
