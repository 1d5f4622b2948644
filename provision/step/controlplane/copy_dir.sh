# shellcheck shell=sh
# Copies a directory atomically, unless the copy exists.

set -eu
[ ! -e "$2" ] || exit 0
umask 077
mkdir -p -- "${2%/*}"
rm -rf -- "$2.part"
cp -a -- "$1" "$2.part"
mv -- "$2.part" "$2"
