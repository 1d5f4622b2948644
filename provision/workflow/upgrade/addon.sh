# shellcheck shell=sh
# Upgrades one of kubeadm's addons to match the installed kubeadm.

set -eu
__KEEP__
kubeadm init phase addon "$2" --config "$1"
keep "$1" __APPLIED_CONFIG_DIR__/"$2".yaml
