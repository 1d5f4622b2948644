# shellcheck shell=sh
# Uploads the cluster's ConfigMaps and the RBAC rules for joining nodes, as
# `kubeadm upgrade` would. kubeadm-config comes last, because it marks the step as done.
# A later phase deletes the token that this creates.

set -eu
__KEEP__
kubeadm init phase upload-config kubelet --config "$1"
kubeadm init phase bootstrap-token --config "$1" --skip-token-print
kubeadm init phase upload-config kubeadm --config "$1"
keep "$1" __APPLIED_CONFIG_FILE__
