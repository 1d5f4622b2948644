# shellcheck shell=sh
# Stops a master's control plane so that neither the kubelet nor a reboot
# restarts it. etcd's clients stop first, so that its log ends at nearly the same entry
# on all masters.
#
#	$1 where manifests are kept  $2 $3 arguments that identify this host's etcd and API server
# shellcheck disable=SC2174 # only the last directory needs the mode

set -eu
systemctl stop kubelet.service
mkdir -p -m 0700 "$1"
for c in kube-apiserver kube-controller-manager kube-scheduler etcd; do
	if [ -e "/etc/kubernetes/manifests/$c.yaml" ]; then mv -f -- "/etc/kubernetes/manifests/$c.yaml" "$1/$c.yaml"; fi
done
__STOP_PROCESS__
ends kube-apiserver "$3" KILL
ends kube-controller --kubeconfig=/etc/kubernetes/controller-manager.conf KILL
ends kube-scheduler --kubeconfig=/etc/kubernetes/scheduler.conf KILL
stop_etcd "$2"
