# shellcheck shell=sh
# Takes a Mode, a version such as 1.36.8, and names of packages. Held
# packages stay held; a file lists them meanwhile, in case the host fails.

set -eu
mode=$1 version=$2 holds=/var/lib/ha-install/held-packages
shift 2
export DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1
__FOLLOW__
offered() { apt-cache madison "$1" | awk -v v="$version-" 'index($3, v) == 1 { print $3; exit }'; }
get() { apt-get --quiet --yes -o DPkg::Lock::Timeout=900 -o Dpkg::Use-Pty=false -o Dpkg::Options::=--force-confold "$@" </dev/null; }
[ -n "$(offered "$1")" ] || get update || true
if [ -z "$(offered "$1")" ]; then
	follow /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources
	get update || true
fi
for name; do
	exact=$(offered "$name")
	[ -n "$exact" ] || { echo "apt's sources have no $name $version"; exit 1; }
	set -- "$@" "$name=$exact"
	shift
done
set -- install --no-install-recommends --no-remove --allow-change-held-packages "$@"
[ "$mode" = install ] || { get --download-only "$@"; exit; }
apt-mark showhold >>"$holds"
sync -d "$holds"
trap 'xargs -r apt-mark hold <"$holds" && rm "$holds"' EXIT
dpkg --force-confold --configure --pending || true
get "$@"
