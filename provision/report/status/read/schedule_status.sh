# shellcheck shell=sh
# Prints a master's backup schedule status, or nothing if it has no
# schedule. $1 is the configuration, $2 the state, $3 the timer, $4 its service.
# dash's echo would expand the JSON's backslashes.

[ -e "$1" ] || exit 0
printf 'config=%s\n' "$(tr -d '\n' <"$1")"
[ ! -e "$2" ] || printf 'state=%s\n' "$(tr -d '\n' <"$2")"
echo "timer=$(systemctl show --property ActiveState --value "$3")"
echo "result=$(systemctl show --property Result --value "$4")"
