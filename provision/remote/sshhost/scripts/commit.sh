# shellcheck shell=sh
# Puts uploaded files in place. Arguments, four a file: final path, SHA-256,
# mode, "secret" or "". All files are verified, given their mode and flushed
# before the first one is renamed. Ends with 45 when a sum differs.
# It follows the functions of package sums.
part() { t=${1%/*}/.${1##*/}.ha-install-part; }

verify() {
	part "$1"
	sum=$(openssl dgst -sha256 -r <"$t" 2>/dev/null || sha256sum <"$t") || exit 1
	sum=${sum%% *}
	if [ "$sum" != "$2" ]; then
		if [ "$4" = secret ]; then sum=another; fi
		echo "$1: it arrived with the sum $sum" >&2
		exit 45
	fi
	chmod -- "$3" "$t" || exit 1
}

harden() {
	part "$1"
	sync -d -- "$t" || exit 1
}

place() {
	part "$1"
	rename_verified "$t" "$1" "$2" || exit 1
}

flush() {
	if [ "${1%/*}" != "$last" ]; then
		last=${1%/*}
		sync -d -- "$last/" || exit 1
	fi
}

each() {
	what=$1
	shift
	while [ $# -gt 0 ]; do
		"$what" "$1" "$2" "$3" "$4"
		shift 4
	done
}

# the disk is busy with the one while the processor is with the other
(each harden "$@") &
each verify "$@"
wait $! || exit 1
last=-
each place "$@"
each flush "$@"
