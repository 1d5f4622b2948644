# shellcheck shell=sh
# Follows drop_rules.sh. Ends all containers of Kubernetes without containerd's help, and moves containerd's state
# aside. The pods' directories stay, and with them their volumes. The kubelet and containerd stay stopped.
__DROP_RULES__
setting() {
	value=$(sed -n -E "s/^$1 *= *[\"'](\/[^\"']+)[\"'].*/\1/p" /etc/containerd/config.toml 2>/dev/null || :)
	echo "${value:-$2}"
}
root=$(setting root /var/lib/containerd)
state=$(setting state /run/containerd)
suffix=ha-install-$(date -u +%Y%m%dT%H%M%SZ)

for task in "$state"/io.containerd.runtime.v2.task/*/*; do
	case $task in
	*/k8s.io/* | *\*) ;;
	*)
		echo "containerd also runs containers that are not Kubernetes': $task. Stop them first." >&2
		exit 1
		;;
	esac
done

if grep -q kubepods /proc/1/cgroup; then
	echo "This host is itself in the cgroup of a pod, so its own pods cannot be told from its daemons." >&2
	exit 1
fi

# processes lists those of the pods, but for the program $1.
processes() {
	grep -ls kubepods /proc/[0-9]*/cgroup | while IFS=/ read -r _ _ pid _; do
		read -r name 2>/dev/null <"/proc/$pid/comm" || continue
		[ "$name" = "$1" ] || echo "$pid"
	done
}

# end sends those processes the signal $2, and waits for $3 seconds at most.
end() {
	processes "$1" | xargs -r kill -s "$2" 2>/dev/null || :
	left=$3
	while [ "$left" -gt 0 ] && [ -n "$(processes "$1")" ]; do
		sleep 1
		left=$((left - 1))
	done
}

unmount_below() {
	awk -v prefix="$1" 'index($5, prefix) == 1 { print $5 }' /proc/self/mountinfo | sort -r | xargs -r -n 1 umount --lazy || :
}

# move_aside keeps a directory in place, because it may be a mount point.
move_aside() {
	for entry in "$1"/*; do
		case $entry in *.ha-install-* | */lost+found) continue ;; esac
		if mountpoint -q "$entry"; then (move_aside "$entry"); elif [ -e "$entry" ]; then mv "$entry" "$entry.$suffix"; fi
	done
}

for unit in kubelet.service containerd.service; do
	systemctl stop "$unit" || ! systemctl is-active --quiet "$unit" # its file may be what is missing
done
end etcd TERM 30 # an API server needs its etcd until it has ended
end '' TERM 10
end '' KILL 10
grep -las 'containerd-shim.*-namespace.k8s[.]io' /proc/[0-9]*/cmdline | while IFS=/ read -r _ _ pid _; do
	case $(cat "/proc/$pid/comm" 2>/dev/null) in containerd-shim*) kill -s KILL "$pid" || : ;; esac
done

unmount_below "$state/"
unmount_below /run/netns/cni-
rm -rf --one-file-system "${state:?}"/* /run/netns/cni-*

# No plugin is told that these sandboxes have ended, so their addresses and host ports would stay.
grep -sh K8S_POD_NAME /var/lib/cni/results/* | grep -oE '"networkName":"[[:alnum:]][[:alnum:]_.-]*"' | cut -d '"' -f 4 | sort -u | while read -r network; do
	drop_rules '$' "$network" || : # no chain has an empty name
	rm -rf "/var/lib/cni/networks/$network" "/var/lib/cni/results/$network"-*
done

# The database goes first: containerd forgives snapshots that it does not know, but not the reverse.
database=$root/io.containerd.metadata.v1.bolt
if [ -e "$database" ]; then mv "$database" "$database.$suffix"; fi
move_aside "$root"
# The kubelet does not start with a damaged checkpoint, and these describe only the containers that have ended.
for file in /var/lib/kubelet/*_state /var/lib/kubelet/device-plugins/kubelet_internal_checkpoint; do
	if [ -f "$file" ]; then mv "$file" "$file.$suffix"; fi
done
for changed in "$root" /var/lib/kubelet /var/lib/cni; do
	if [ -d "$changed" ]; then sync -f -- "$changed"; fi
done
systemctl reset-failed kubelet.service containerd.service || :
echo "containerd's state is kept as $root/*.$suffix"
