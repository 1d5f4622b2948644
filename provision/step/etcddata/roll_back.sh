# shellcheck shell=sh
# Moves back the data that mark_kept.sh marked and the static pod
# manifests that stop_control_plane.sh moved. Then it starts the kubelet.
#
#	$1 directory of the saved manifests  $2 token of the data, "" if already in place

set -eu
if [ -n "$2" ]; then
	for d in /var/lib/etcd/member.ha-install-*; do
		if [ "$(cat "$d/__KEPT_MARK__" 2>/dev/null)" != "$2" ]; then continue; fi
		mv -T -- "$d" /var/lib/etcd/member
		sync -f /var/lib/etcd
		break
	done
fi
for f in "$1"/*.yaml; do
	if [ -e "$f" ]; then mv -f -- "$f" /etc/kubernetes/manifests/; fi
done
systemctl start kubelet.service
