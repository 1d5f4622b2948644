# shellcheck shell=sh
# Runs the command that follows the first argument, with that file as its input. Ends with 44 if
# there is no such file.
file=$1
shift
[ -f "$file" ] || exit 44
exec "$@" <"$file"
