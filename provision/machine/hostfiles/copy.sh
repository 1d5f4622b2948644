# shellcheck shell=sh
# Copies the file or directory $1 to $2, unless $2 exists. A copy gets
# its name only when it is complete and on the disk.

set -eu
[ ! -e "$2" ] || exit 0
umask 077
mkdir -p -- "${2%/*}"
trap 'rm -rf -- "$2.part"' EXIT
rm -rf -- "$2.part"
cp -RHp -- "$1" "$2.part"
find "$2.part" ! -type l -exec sync -d -- {} +
mv -T -- "$2.part" "$2"
sync -d -- "${2%/*}"
