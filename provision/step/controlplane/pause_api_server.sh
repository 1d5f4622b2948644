# shellcheck shell=sh
# Pauses the API server that advertises $1 when it reads "hold ...". It
# resumes it on any other line, at end of input, or after $2 seconds. A detached watchdog
# gets each line first and enforces that timeout, even if we or the script die. The script
# prints "ready", then echoes each line after acting on it.
# shellcheck disable=SC2016,SC2086 # the watchdog expands its own variables, and $api is a list of PIDs

set -u
__PROCESSES__
api=$(processes kube-apiserver "--advertise-address=$1")
[ -n "$api" ] || exit 0
most=$2
set -- $api
exec 3>&1
{
	while read -r word; do
		echo "$word"
		case $word in
		hold*) kill -s STOP "$@" ;;
		*) kill -s CONT "$@" ;;
		esac
		echo "$word" >&3
	done
	kill -s CONT "$@"
} | setsid -f bash -c '
most=$1; shift
echo ready >&3
exec 3>&-
while read -r word; do
	case $word in hold*) read -r -t "$most" word || kill -s CONT "$@" ;; esac
done' bash "$most" "$@" >/dev/null 2>&1
