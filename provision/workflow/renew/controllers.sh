#!/bin/sh
# Ends the controller manager or the scheduler, which read their kubeconfig only when they start.
# The kubelet starts a new one. Needs the function "processes".
__PROCESSES__
set -eu
node=$1
shift

kube() { kubectl --kubeconfig /etc/kubernetes/admin.conf --namespace kube-system --request-timeout=5s "$@"; }

pids() { processes "$(printf %.15s "$1")" "--kubeconfig=/etc/kubernetes/${1#kube-}.conf"; }

ended() {
	for _ in $(seq 100); do
		[ -d "/proc/$1" ] || return 0
		sleep 0.1
	done
	return 1
}

for component; do
	# Asked first, so that the lease of the new process is never taken for the old one's.
	holder=$(kube get lease "$component" --output 'jsonpath={.spec.holderIdentity}') || holder=
	for pid in $(pids "$component"); do
		kill -s TERM "$pid" || continue
		ended "$pid" || { kill -s KILL "$pid" && ended "$pid"; } || exit 1
		# A lease that is not released keeps the other masters waiting for 15 s.
		case $holder in
		"$node"_* | "$(uname -n)"_*)
			kube patch lease "$component" --type json \
				--patch '[{"op":"test","path":"/spec/holderIdentity","value":"'"$holder"'"},{"op":"replace","path":"/spec/holderIdentity","value":""}]' || true
			;;
		esac
	done
done

# The kubelet delays a container that has also ended within the last ten minutes, by up to five.
# It forgets that when it restarts.
deadline=$(($(date +%s) + 6))
for component; do
	while [ -z "$(pids "$component")" ]; do
		if [ "$(date +%s)" -ge "$deadline" ]; then exec systemctl try-restart kubelet.service; fi
		sleep 0.5
	done
done
