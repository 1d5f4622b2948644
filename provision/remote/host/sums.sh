# shellcheck shell=sh
# Every write changes a file's ctime, which no program can set back.
stamp() { stat -L -c '%d-%i %s %Z %z|%y' -- "$@" 2>/dev/null; }

# slow_to_hash tells by the stamp $1.
slow_to_hash() {
	set -- "${1#* }"
	set -- "${1%% *}"
	[ "${1:-0}" -ge 1048576 ]
}

# keep_sum notes that the file with the stamp $2 has the sum $1.
keep_sum() { (umask 077 && mkdir -p -- "$SUMS" && printf '%s %s\n' "$1" "$2" >"$SUMS/${2%% *}") 2>/dev/null; }

# rename_verified renames $1, which has the sum $3, to $2. It keeps the sum of a large program that
# nobody has written meanwhile. A write in the same tick of the clock as the rename leaves the ctime as it
# is, so the mtime must be of an earlier tick.
rename_verified() {
	before=''
	if [ -n "${SUMS-}" ] && [ -x "$1" ]; then before=$(stamp "$1") || before=''; fi
	mv -fT -- "$1" "$2" || return
	slow_to_hash "$before" && after=$(stamp "$2") || return 0
	case $after in
	*" ${after#*|}|"*) ;;
	"${before%% *} "*"|${before#*|}") keep_sum "$3" "$after" || true ;;
	esac
}
