# shellcheck shell=sh
# Upgrades a worker under the same marker file as a master. kubeadm updates
# the configuration; the script deletes kubeadm's redundant backup, replaces the
# binaries and restarts the kubelet. If kubeadm fails, everything is rolled back: a
# marker on an unchanged worker must not block replacing a dead master. Arguments: the
# staging directory, "restart" to restart the container runtime, preflight errors to
# ignore, and the mode for unpin.

set -eu
__UNPIN__
kubeadm=kubeadm
for f in "$1"/usr/local/bin/kubeadm "$1"/usr/bin/kubeadm; do
	if [ -x "$f" ]; then kubeadm=$f; fi
done
__STAGED__
trap 'forget "$1"' EXIT
beside "$1"
__ROOM__
room /var/lib/kubelet
[ ! -e __UPGRADE_MARKER_FILE__ ] || begun=yes
cp -p -- __KUBELET_CONFIG__ __KUBELET_CONFIG__.ha-install
__MARK__
"$kubeadm" upgrade node --ignore-preflight-errors "$3" || {
	mv -f -- __KUBELET_CONFIG__.ha-install __KUBELET_CONFIG__
	[ -n "${begun-}" ] || rm -f -- __UPGRADE_MARKER_FILE__
	exit 1
}
rm -f -- __KUBELET_CONFIG__.ha-install
rm -rf -- /etc/kubernetes/tmp/kubeadm-kubelet-config*
rmdir --ignore-fail-on-non-empty -- /etc/kubernetes/tmp || true
trap 'systemctl start kubelet.service' EXIT
systemctl stop kubelet.service
unpin __KUBELET_CONFIG__ "$4"
settle "$1"
systemctl daemon-reload
if [ "$2" = restart ]; then systemctl restart containerd.service; fi
systemctl start kubelet.service
rm -f -- __UPGRADE_MARKER_FILE__
