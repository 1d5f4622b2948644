# shellcheck shell=sh
# Builds a new member's data from the snapshot, beside the current data, so
# that a bad snapshot fails while everything still runs. The marker is written last and
# moves with the data.
#
#	$1 the snapshot  $2 token  $3 member's name  $4 initial cluster
#	$5 its own peer URL  $6 revision bump

set -eu
mkdir -p /var/lib/etcd
chmod 0700 /var/lib/etcd
cd /var/lib/etcd
rm -rf -- restore-*
etcdutl snapshot restore "$1" --name "$3" --initial-cluster "$4" --initial-cluster-token "$2" --initial-advertise-peer-urls "$5" \
	--data-dir "restore-$2.part" --bump-revision "$6" --mark-compacted
printf '%s\n' "$2" >"restore-$2.part/member/__RESTORE_MARK__"
mv -T -- "restore-$2.part" "restore-$2"
sync -f .
