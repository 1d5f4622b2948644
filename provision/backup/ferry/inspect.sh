# shellcheck shell=sh
# Prints the size and the sums of the snapshot $1, and then what contents.pl says, which gets $2.
# The variable "contents" holds that program.
contents=__CONTENTS__
set -eu
file=$1 records=$2
if [ "$records" = revisions ]; then # no sums, and compressed
	perl -e "${contents:?}" "$file" revisions | gzip | base64
	exit
fi
[ -f "$file" ] || { echo "size 0"; exit; }
sum_of() { if command -v openssl >/dev/null; then openssl dgst -sha256 -r; else sha256sum; fi | cut -c 1-64; }
echo "size $(stat -c %s -- "$file")"
echo "trailer $(tail -c 32 -- "$file" | od -A n -v -t x1 | tr -d ' \n')"
printf 'file %s\n' "$(sum_of <"$file")" &
printf 'database %s\n' "$(head -c -32 -- "$file" | sum_of)" &
found=$(perl -e "${contents:?}" "$file" "$records")
wait
printf '%s\n' "$found"
