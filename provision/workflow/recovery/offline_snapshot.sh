# shellcheck shell=sh
# Snapshots a copy of a host's etcd data, and only reads the original. It
# stops etcd first and leaves it stopped on success, because later writes would be lost.
#
# The copy runs the binary of the running etcd, or else that of its image.
# It listens on sockets in a root-only directory, so no API server or member can reach it.
# Its quota is off, or replaying the log could raise an alarm in the snapshot. It may take any time to
# start, as long as it reads from the disk or computes for a tenth of the time.
#
# etcd persists a commit index with the next entry. After a power cut, the last
# acknowledged writes look uncommitted and would be dropped. So the script marks the
# copy's whole log committed, which may also apply unacknowledged writes. If that fails,
# it uses the copy unchanged, unless $4 is "whole".
#
#	$1 $2 arguments that identify this host's etcd and API server  $3 commit_wal.pl

set -eu
umask 077
mkdir -p /var/lib/etcd/survivor
cd /var/lib/etcd/survivor
rm -rf -- data client.sock:0 peer.sock:0 snapshot.db snapshot.db.part status.json
command -v etcdctl >/dev/null || { echo "there is no etcdctl: install that of the etcd which runs here, in the PATH" >&2; exit 1; }
need=$((2 * $(du -sk ../member | cut -f 1) + __DISK_SLACK_KIB__))
free=$(df -k --output=avail . | tail -n 1)
if [ "$free" -lt "$need" ]; then echo "/var/lib/etcd has $free KiB free, a copy of its data and their snapshot need $need: make room" >&2; exit 1; fi
__STOP_PROCESS__
for p in $(processes etcd "$1"); do
	cp -- "/proc/$p/exe" program.part
	mv -f -- program.part program
done
__PROGRAM_FROM_IMAGE__
if [ ! -x program ]; then echo "no etcd runs here whose program could read the data: see why its kubelet does not start it (journalctl -u kubelet)" >&2; exit 1; fi
trap 'systemctl start kubelet.service' EXIT
systemctl stop kubelet.service
ends kube-apiserver "$2" KILL
stop_etcd "$1"
if [ -n "$(processes etcd "$1")" ]; then echo "its etcd does not end" >&2; exit 1; fi
ask() { etcdctl --endpoints unix://client.sock:0 "$@"; }
given() {
	most=$(($(date +%s) + 600)) worked=0
	while [ -e "/proc/$copy/exe" ] && [ "$(date +%s)" -lt "$most" ]; do
		now=$(awk '{ print int($12 / 1000) + int(($14 + $15) / 6000) }' "/proc/$copy/stat" 2>/dev/null) || now=$worked
		if [ "$now" != "$worked" ]; then most=$(($(date +%s) + 600)) worked=$now; fi
		if ask --command-timeout 2s get nothing >/dev/null 2>&1; then
			ask endpoint status -w json >status.json && ask snapshot save snapshot.db >>log 2>&1
			return
		fi
		sleep 0.1
	done
	return 1
}
tries() {
	rm -rf -- data client.sock:0 peer.sock:0
	mkdir data
	cp -a --reflink=auto -- ../member data/member
	if [ "$1" = whole ] && ! perl -e "$whole" data/member/wal; then return 1; fi
	./program --name survivor --data-dir data --force-new-cluster --quota-backend-bytes=-1 --log-level warn \
		--listen-client-urls unix://client.sock:0 --advertise-client-urls unix://client.sock:0 \
		--listen-peer-urls unix://peer.sock:0 --initial-advertise-peer-urls unix://peer.sock:0 \
		--initial-cluster survivor=unix://peer.sock:0 >log 2>&1 &
	copy=$!
	if given; then return; fi
	kill -s KILL "$copy" 2>/dev/null || true
	wait "$copy" || true
	tail -n 6 log >&2
	return 1
}
whole=$3
if ! tries whole; then
	[ "${4:-}" = whole ] || echo "what its log does not mark as committed is left out, for that reason"
	if [ "${4:-}" = whole ] || ! tries marked; then
		rm -rf -- data
		echo "etcd does not open a copy of the data" >&2
		exit 1
	fi
fi
kill -s TERM "$copy"
wait "$copy" || true
rm -rf -- data
sync -f .
trap - EXIT
