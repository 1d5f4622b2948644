# shellcheck shell=sh
# Defines the shell function "holds PID", which succeeds if that etcd has
# the database in /var/lib/etcd open. An etcd keeps using data that was moved or deleted.
# shellcheck disable=SC3013 # dash and bash both have -ef

holds() {
	for f in "/proc/$1/fd"/*; do
		if [ "$f" -ef /var/lib/etcd/member/snap/db ]; then return 0; fi
	done
	return 1
}
