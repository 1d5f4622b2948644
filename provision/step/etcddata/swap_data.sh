# shellcheck shell=sh
# Moves the new data into place. The old data must already be gone.
#
#	$1 token

set -eu
cd /var/lib/etcd
if [ -e member ]; then echo "/var/lib/etcd/member is still there" >&2; exit 1; fi
mv -T -- "restore-$1/member" member
rm -rf -- "restore-$1"
sync -f .
