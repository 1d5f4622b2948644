# shellcheck shell=sh
# Installs its arguments. It collects the output, so that a lost connection does not
# end dnf in the middle of a transaction.

said=$(dnf --assumeyes --setopt=install_weak_deps=0 install "$@" </dev/null 2>&1) && exit
printf '%s\n' "$said" >&2
exit 1
