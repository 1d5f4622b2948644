# shellcheck shell=sh
# Drains a server and sets a timer that enables it again. Arguments: $1 timer
# name, $2 its delay in seconds, $3 ask.pl, $4 socket, $5 drain command, $6 enable
# command. The timer is set first, because the caller may die at any moment.

set -eu
systemctl stop "$1.timer" 2>/dev/null || :
systemd-run --quiet --collect --unit="$1" --on-active="$2" --timer-property=AccuracySec=1s perl -e "$3" "$4" "$6"
exec perl -e "$3" "$4" "$5"
