# shellcheck shell=sh
# Prints the lines of each journal that a summary needs.

cd "$1" 2>/dev/null || exit 0
for f in *.jsonl; do
	[ -e "$f" ] || continue
	echo "= ${f%.jsonl}"
	if grep -q '"kind":"end"' "$f"; then
		grep -e '"kind":"begin"' -e '"kind":"end"' "$f"
	else
		grep -v -e '"kind":"output"' -e '"kind":"notice"' "$f"
	fi
done
exit 0
