# shellcheck shell=sh
# Takes the arguments of apt_kubernetes.sh. It overrides excludes and
# version locks for this one call.

set -eu
mode=$1 version=$2
shift 2
__FOLLOW__
get() { dnf --assumeyes --disableexcludes=all --disableplugin=versionlock --setopt=install_weak_deps=0 '--setopt=*.skip_if_unavailable=1' "$@" </dev/null; }
for name; do
	set -- "$@" "$name-$version"
	shift
done
get --quiet list "$1" >/dev/null 2>&1 || follow /etc/yum.repos.d/*.repo
if [ "$mode" = install ]; then get install "$@"; else get --refresh --downloadonly install "$@"; fi
