# shellcheck shell=sh
# Takes NAME VERSION pairs and prints the packages that are installed in an
# older version, by dpkg's ordering. It also prints those that an interrupted dpkg left unfinished.

while [ $# -gt 1 ]; do
	case $(dpkg-query -W -f '${db:Status-Status}' "$1" 2>/dev/null) in half-* | unpacked | triggers-*) due=le ;; *) due=lt ;; esac
	is=$(dpkg-query -W -f '${Version}' "$1" 2>/dev/null) && [ -n "$is" ] && dpkg --compare-versions "$is" "$due" "$2" && echo "$1"
	shift 2
done
exit 0
