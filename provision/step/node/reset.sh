# shellcheck shell=sh
# Runs kubeadm if it exists. An interrupted run may not have installed it.

command -v kubeadm >/dev/null || exit 0
exec kubeadm "$@"
