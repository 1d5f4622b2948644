# shellcheck shell=sh
# Deletes its arguments. It empties a mount point, and does not follow a link.

set -eu
for path; do
	if [ ! -L "$path" ] && mountpoint -q -- "$path"; then
		find "$path" -xdev -mindepth 1 -delete
	else
		rm -rf --one-file-system -- "$path"
	fi
done
for path; do
	if [ -d "${path%/*}" ]; then sync -d -- "${path%/*}"; fi
done
