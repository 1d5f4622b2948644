# shellcheck shell=sh
# Keeps needrestart from restarting containerd, HAProxy or sshd behind our back.

set -eu
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
get() { apt-get --quiet --yes -o DPkg::Lock::Timeout=900 -o Dpkg::Use-Pty=false -o Dpkg::Options::=--force-confold "$@" </dev/null; }
