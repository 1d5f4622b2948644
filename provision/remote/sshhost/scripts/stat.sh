# shellcheck shell=sh
# Describes the paths that are given: "<raw mode, hex> <size> <mtime> <path>"
# for each that is there, a line "--", then "<SHA-256>  <path>" (or " *") for regular
# files; every record ends with NUL. A missing path is told on standard error.
# The directory $SUMS, if set, has the sums of large programs; with $KEEP_SUMS, new ones are added.
# $only_programs_are_large spares a process if none of the files is a program.
# It follows the functions of package sums.

# learn hashes the program $1 and keeps the sum. It leaves out a file that has just changed: a
# second write in the same tick of the clock would go unnoticed.
learn() {
	[ -n "${KEEP_SUMS-}" ] && [ $(($(date +%s) - changed)) -gt 2 ] || return 1
	sum=$(openssl dgst -sha256 -r <"$1" || sha256sum <"$1") && [ "$(stamp "$1")" = "$now" ] || return 1
	sum=${sum%% *}
	keep_sum "$sum" "$now"
	return 0
}

# remembered prints the sum of $1, whose stamp is $now, or fails. It notes in $large a file that is slow to hash.
remembered() {
	slow_to_hash "$now" || return 1
	record=${SUMS-}/${now%% *} changed=${now#* * }
	changed=${changed%% *}
	if [ -n "${SUMS-}" ] && [ -x "$1" ] && { read -r sum was <"$record" && [ "$was" = "$now" ] || learn "$1"; } 2>/dev/null; then
		printf '%s  %s\0' "$sum" "$1"
	else
		large=yes
		return 1
	fi
}

stat -L --printf '%f %s %Y %n\0' -- "$@"
printf -- '--\0'
n=$#
for f in "$@"; do
	if [ -f "$f" ]; then set -- "$@" "$f"; fi
	if [ -L "$f" ] && [ ! -e "$f" ]; then stat --printf '%f %s %Y %n\0' -- "$f"; fi
done
shift "$n"
[ $# -gt 0 ] || exit 0
stamps='' may_be_large=yes
if [ -n "${only_programs_are_large-}" ]; then
	may_be_large=''
	for f in "$@"; do
		if [ -x "$f" ]; then may_be_large=yes; fi
	done
fi
[ -z "$may_be_large" ] || stamps=$(stamp "$@") || stamps='' # a file has vanished, so the lines are out of step
n=$# large='' newline=${IFS#??}
for f in "$@"; do
	now=${stamps%%"$newline"*} stamps=${stamps#*"$newline"}
	remembered "$f" || set -- "$@" "$f"
done
shift "$n"
# OpenSSL knows the processor's instructions for it, coreutils do not: binaries
# take a quarter of the time. It has no way to write of names with two lines.
sums() {
	[ -n "$large" ] || return 1
	case $* in
	*'
'*) return 1 ;;
	esac
	said=$(openssl dgst -sha256 -r -- "$@" 2>/dev/null) && printf '%s\n' "$said" | tr '\n' '\0'
}
[ $# -eq 0 ] || sums "$@" || sha256sum -z -- "$@"
exit 0
