# shellcheck shell=sh
# Imports an image archive from its input, with any release of containerd.

case $(ctr images import --help 2>&1) in
*--sync-fs*) exec ctr -n k8s.io images import --local --sync-fs - ;;
esac
ctr -n k8s.io images import - || exit
root=$(containerd config dump 2>/dev/null | sed -n "s/^root *= *[\"']\(.*\)[\"'].*/\1/p")
[ -d "$root" ] || root= # then every file system is flushed
sync -f ${root:+"$root"}
