# shellcheck shell=sh
# Imports an image archive from its input, with any release of containerd.

case $(ctr images import --help 2>&1) in
*--sync-fs*) exec ctr -n k8s.io images import --local --sync-fs - ;;
esac
ctr -n k8s.io images import - && sync
