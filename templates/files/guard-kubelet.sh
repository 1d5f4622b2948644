#!/bin/sh
# Written by ha-install. Exits with 75 if the other masters have gone on without this one: a quorum
# lists its members without it, and none lists it. In every other case the kubelet may start.
root=${1-}
manifest=$root/etc/kubernetes/manifests/etcd.yaml
pki=$root/etc/kubernetes/pki/etcd
[ -d "$root/var/lib/etcd/member" ] || exit 0 # it is joining
name=$(sed -n 's/^ *- --name=//p' "$manifest")
url=$(sed -n 's/^ *- --initial-advertise-peer-urls=//p' "$manifest")
[ -n "$name" ] && [ -n "$url" ] || exit 0

# masters prints those of the last applied inventory, whose keys are sorted.
masters() {
	grep -oE '"internalAddress": *"[^"]+"|"role": *"control-plane"' "$root/var/lib/ha-install/kubeadm/inventory.json" |
		while IFS='"' read -r _ key _ value _; do
			if [ "$key" = internalAddress ]; then address=$value; else echo "$address"; fi
		done
}

ask() {
	endpoint=$1
	shift
	etcdctl --endpoints "$endpoint" --dial-timeout 2s --command-timeout 2s --cacert "$pki/ca.crt" \
		--cert "$pki/healthcheck-client.crt" --key "$pki/healthcheck-client.key" "$@" 2>/dev/null
}

# Only a member with quorum answers the first question, so one that lags cannot keep this master out.
members=$(
	for address in $(masters); do
		case $address in *:*) address=[$address] ;; esac
		[ "https://$address:2380" != "$url" ] || continue
		ask "https://$address:2379" get health >/dev/null && ask "https://$address:2379" member list &
	done
	wait
)
case $members in
*", $name, "* | *", $url, "*) ;;
*", started, "*)
	echo "etcd has gone on without $name, so the kubelet stays stopped; run ha-install status" >&2
	exit 75
	;;
esac
