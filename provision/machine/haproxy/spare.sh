# shellcheck shell=sh
# Starts the Perl program $1 as the unit $2, if HAProxy has the socket $3. $4 is the
# server, and $5 the limit in seconds. However the program ends, systemd runs it once more, to
# resume the checks. It comes from a variable, because systemd expands arguments.

[ -S "$3" ] || exit 0
systemctl stop "$2.service" 2>/dev/null
program='eval(join q(), @ENV{PROGRAM}) or die'
exec systemd-run --quiet --collect --unit="$2" --description="ha-install: waits for the clients of $4" \
	--setenv=PROGRAM="$1" --setenv=SOCKET="$3" --setenv=SERVER="$4" \
	--property="ExecStopPost=$(command -v perl) -e '$program'" perl -e "$program" "$5"
