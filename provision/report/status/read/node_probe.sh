# shellcheck shell=sh
# Prints the state of the file systems that hold a node's data.
# Then it prints the size in KiB of each path that ha-install has moved aside.
# Reads only. Arguments: etcd_manifest and etcd_dir. A third one leaves the sizes out.
etcd_manifest=$1 etcd_dir=$2 only_disks=${3-}
LC_ALL=C
export LC_ALL

# Each of the default directories may be a mount of its own, and settings may name others.
named=$(exec sed -n -E \
	-e "s/^[[:space:]]*(root|state|root_path)[[:space:]]*=[[:space:]]*[\"'](\/[^\"']*)[\"'].*/\2/p" \
	-e "s/^podLogsDir: *\"?(\/[^\"]*)\"?/\1/p" \
	-e "s/^[^#]*--(root-dir|wal-dir)[= ](\/[^ \"']*).*/\2/p" \
	/etc/containerd/config.toml /var/lib/kubelet/config.yaml /var/lib/kubelet/kubeadm-flags.env \
	/etc/default/kubelet /etc/sysconfig/kubelet "$etcd_manifest" 2>/dev/null)
own_etcd=$etcd_dir
[ -e "$etcd_manifest" ] || own_etcd=''

set -f --
IFS=${IFS#??} # a newline
for directory in / "$own_etcd" /var/lib/kubelet /var/lib/containerd /var/lib/containerd/io.containerd.snapshotter.v1.overlayfs \
	/run/containerd /var/log/pods $named; do
	[ -d "$directory" ] || continue
	set -- "$@" "$directory"
	[ "$directory" = / ] || [ -w "$directory" ] || echo "readonly=$directory"
done
stat --file-system --format 'disk=%i %S %b %a %c %d %n' -- "$@" || exit
set +f
[ -z "$only_disks" ] || exit 0

# What ha-install has moved aside, and the working copies of interrupted repairs.
set --
for path in "$etcd_dir".ha-install-* "$etcd_dir"/member.ha-install-* "$etcd_dir"/restore-* "$etcd_dir"/survivor \
	/var/lib/ha-install/restore/* /var/lib/ha-install/before.ha-install-* /var/lib/kubelet/pki/*.ha-install-* \
	/etc/kubernetes.ha-install-* /etc/kubernetes/*.ha-install-* /etc/kubernetes/*/*.ha-install-* /etc/kubernetes/pki/etcd/*.ha-install-* \
	/etc/cni/net.d/*.ha-install-* /etc/haproxy/*.ha-install-* /etc/keepalived/*.ha-install-* \
	/var/lib/containerd/*.ha-install-* /var/lib/containerd/*/*.ha-install-*; do
	[ ! -e "$path" ] || set -- "$@" "$path"
done
# A runtime's old images come last, because they can be more files than du counts in that time.
[ $# = 0 ] || timeout 2 du -s -k -x -- "$@" 2>/dev/null | sed 's/^/aside=/'
