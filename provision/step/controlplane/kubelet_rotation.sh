# shellcheck shell=sh
# Switches the kubelet to its rotating client certificate, if needed. kubeadm
# then restarts the kubelet.

if grep -q client-certificate-data: __KUBELET_CONF__; then
	kubeadm init phase kubelet-finalize enable-client-cert-rotation --config "$1"
fi
