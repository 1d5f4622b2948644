# shellcheck shell=sh
# Prints the state of a node's container runtime, and of the file systems that hold its data.
# Reads only. Arguments: etcd_manifest and etcd_dir.
etcd_manifest=$1 etcd_dir=$2
LC_ALL=C
export LC_ALL

systemctl show --property LoadState,ActiveState containerd.service

# Each of the default directories may be a mount of its own, and settings may name others.
directories() {
	echo /
	[ ! -e "$etcd_manifest" ] || echo "$etcd_dir"
	printf '%s\n' /var/lib/kubelet /var/lib/containerd /var/lib/containerd/io.containerd.snapshotter.v1.overlayfs /run/containerd /var/log/pods
	sed -n -E \
		-e "s/^[[:space:]]*(root|state|root_path)[[:space:]]*=[[:space:]]*[\"'](\/[^\"']*)[\"'].*/\2/p" \
		-e "s/^podLogsDir: *\"?(\/[^\"]*)\"?/\1/p" \
		-e "s/^[^#]*--(root-dir|wal-dir)[= ](\/[^ \"']*).*/\2/p" \
		/etc/containerd/config.toml /var/lib/kubelet/config.yaml /var/lib/kubelet/kubeadm-flags.env \
		/etc/default/kubelet /etc/sysconfig/kubelet "$etcd_manifest" 2>/dev/null
}

directories | {
	set --
	while read -r directory; do
		[ -d "$directory" ] || continue
		set -- "$@" "$directory"
		[ "$directory" = / ] || [ -w "$directory" ] || echo "readonly=$directory"
	done
	stat --file-system --format 'disk=%i %S %b %a %c %d %n' -- "$@"
}
