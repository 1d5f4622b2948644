# Describes the paths that are given: "<raw mode, hex> <size> <mtime> <path>"
# for each that is there, a line "--", then "<SHA-256>  <path>" (or " *") for regular
# files; every record ends with NUL. A missing path is told on standard error.
stat -L --printf '%f %s %Y %n\0' -- "$@"
printf -- '--\0'
n=$#
for f in "$@"; do
	if [ -f "$f" ]; then set -- "$@" "$f"; fi
	if [ -L "$f" ] && [ ! -e "$f" ]; then stat --printf '%f %s %Y %n\0' -- "$f"; fi
done
shift "$n"
# OpenSSL knows the processor's instructions for it, coreutils do not: binaries
# take a quarter of the time. It has no way to write of names with two lines.
sums() {
	case $* in
	*'
'*) return 1 ;;
	esac
	said=$(openssl dgst -sha256 -r -- "$@" 2>/dev/null) && printf '%s\n' "$said" | tr '\n' '\0'
}
[ $# -eq 0 ] || sums "$@" || sha256sum -z -- "$@"
exit 0
