# shellcheck shell=sh
# Prints the size of each file in a cluster's store of backups, which is the argument, and the backups' manifests.
set -u
[ -d "$1" ] || exit 0
cd "$1" || exit
list() { find . -name '.?*' -prune -o -type f -printf 'file %s %P\n'; }
# find fails if the recorder joins files meanwhile, and may then have seen neither the parts nor the whole.
files=$(list 2>/dev/null) || files=$(list 2>/dev/null) || files=$(list) || exit
printf '%s\n' "$files"
for manifest in *Z/manifest.json; do
	if [ -f "$manifest" ]; then echo "manifest $(head -c 1048576 -- "$manifest" | base64 -w 0) $manifest"; fi
done
