# shellcheck shell=sh
# Prints one line per fact.
#
#	$1 $2 arguments that identify this host's etcd and API server
# shellcheck disable=SC2046 # splitting puts each fact on one line

set -u
__PROCESSES__
__HOLDS__
free() {
	d=$1
	until [ -d "$d" ]; do d=$(dirname "$d"); done
	df -k --output=avail "$d" | tail -n 1
}
echo etcdutl $(etcdutl version 2>/dev/null | sed -n 's/^etcdutl version: //p')
echo etcd-free $(free /var/lib/etcd)
echo state-free $(free /var/lib/ha-install)
echo kubelet $(systemctl show --property ActiveState --value kubelet.service)
for c in etcd kube-apiserver kube-controller-manager kube-scheduler; do
	if [ -e /etc/kubernetes/manifests/$c.yaml ]; then echo manifest $c; fi
done
runs() { if [ -n "$(processes "$2" "$3")" ]; then echo runs "$1"; fi; }
runs etcd etcd "$1"
for p in $(processes etcd "$1"); do
	if ! holds "$p"; then echo stranger; fi
done
runs kube-apiserver kube-apiserver "$2"
runs kube-controller-manager kube-controller --kubeconfig=/etc/kubernetes/controller-manager.conf
runs kube-scheduler kube-scheduler --kubeconfig=/etc/kubernetes/scheduler.conf
for f in /var/lib/etcd/member/wal/*.wal; do
	if [ -e "$f" ]; then echo data yes; break; fi
done
echo token $(cat /var/lib/etcd/member/__RESTORE_MARK__ 2>/dev/null)
echo unpacked $(for d in /var/lib/etcd/restore-*; do case $d in *.part) ;; *) cat "$d/member/__RESTORE_MARK__" 2>/dev/null ;; esac; done)
echo kept $(cat /var/lib/etcd/member.ha-install-*/__KEPT_MARK__ 2>/dev/null)
