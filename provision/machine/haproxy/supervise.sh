# shellcheck shell=sh
# Starts the Perl program $1 as a unit, if HAProxy runs. It returns once that has
# connected to the socket $2. The program comes from a variable, because systemd expands arguments.

[ -S "$2" ] || exit 0
exec systemd-run --quiet --collect --service-type=forking --description='ha-install: watches the previous HAProxy' \
	--setenv=PROGRAM="$1" perl -e 'eval join q(), @ENV{PROGRAM}; 1' "$2" "$3"
