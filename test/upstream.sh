#!/usr/bin/env bash
# The life of a cluster, with software from upstream's own servers. It compiles no mirror, so it fails
# where those do not answer. To try it without internet, name a mirror in HA_INSTALL_MIRROR_FILES,
# HA_INSTALL_MIRROR_IMAGES and HA_INSTALL_TRUST. FROM and TO replace the two newest tested releases.
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
old=$work/old.yaml new=$work/new.yaml
export HA_INSTALL_LAB_SOFTWARE=upstream

lab() { go run ./test/lab/cmd/lab "$@"; }
# A cache of its own, so that everything is downloaded.
ha() {
	echo "== ha-install $*" >&2
	HA_INSTALL_CACHE=$work/cache bin/ha-install "$@"
}
kubectl() { lab exec cp-1 kubectl --kubeconfig /etc/kubernetes/admin.conf "$@"; }

ha versions
lab up
lab recreate lb-1 lb-2 cp-1 cp-2 cp-3 w-1
cp "${HA_INSTALL_LAB_DIR:-.lab}/inventory.yaml" "$new"
older=${FROM:-$(grep '^var TestedVersions' inventory/versions.go | grep -oE 'v1[.0-9]+' | tail -n 2 | head -n 1)}
sed "s/^    version: .*/    version: $older/" "$new" >"$old"
[ -z "${TO:-}" ] || sed -i "s/^    version: .*/    version: $TO/" "$new"

# One download of one platform must not hide the rest. The lab's mirror always fails this, for its stand-ins.
checked=0
ha software check "$new" || checked=$?
ha apply --yes "$old"
ha plan "$old" # exits with 2 if a second apply would change anything
ha apply --yes "$old"
ha drill --confirm lab --rate 5 --scenario master "$old"
ha upgrade --yes "$new"
kubectl create configmap restored
ha backup create --directory "$work/kept" "$new"
kubectl delete configmap restored
ha restore --confirm lab --from "$work"/kept/lab/2* "$new"
kubectl get configmap restored
ha status "$new"
[ "$checked" = 0 ] || echo "== only software check has failed, above" >&2
exit "$checked"
