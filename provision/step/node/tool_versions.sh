# shellcheck shell=sh
# Prints the versions of kubeadm and containerd.

kubeadm version -o short && containerd --version
