# shellcheck shell=sh
# Reverts drain.sh. It takes the same arguments and ignores $2. It
# stops the timer only after HAProxy has accepted the command.

set -eu
answer=$(perl -e "$3" "$4" "$6")
if [ -n "$answer" ]; then
	echo "$answer" >&2
	exit 1
fi
systemctl stop "$1.timer" 2>/dev/null || :
