# shellcheck shell=sh
# Moves parked manifests back, or has kubeadm write them.
#
#	$1 kubeadm's configuration  $2 where manifests are kept  $3... kubeadm's component names

set -eu
config=$1 kept=$2
shift 2
for name in "$@"; do
	c=kube-$name
	if [ -e "/etc/kubernetes/manifests/$c.yaml" ]; then continue; fi
	if [ -e "$kept/$c.yaml" ]; then
		mv -f -- "$kept/$c.yaml" "/etc/kubernetes/manifests/$c.yaml"
	else
		kubeadm init phase control-plane "$name" --config "$config"
	fi
done
