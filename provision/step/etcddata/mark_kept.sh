# shellcheck shell=sh
# Marks the data about to be moved aside, so that an abandoned restore
# can find it again. It skips a directory without a write-ahead log.
#
#	$1 token

set -eu
cd /var/lib/etcd
for f in member/wal/*.wal; do
	if [ -e "$f" ]; then printf '%s\n' "$1" >member/__KEPT_MARK__; break; fi
done
