#!/bin/sh
# Issues a control plane node's missing certificates and kubeconfigs, with the CA set on its disk.
# The arguments after kubeadm's configuration are their names, as `kubeadm certs renew` has them.
set -eu
config=$1
shift
for name; do
	case $name in
	*.conf) kubeadm init phase kubeconfig "${name%.conf}" --config "$config" ;;
	*) kubeadm init phase certs "$name" --config "$config" ;;
	esac
done
