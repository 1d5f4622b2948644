# Prints the state of one host. Reads only, and skips the programs that the host lacks.
show() {
	command -v "$1" >/dev/null || return 0
	printf '\n== %s\n' "$*"
	timeout 10 "$@" 2>&1 </dev/null | tail -n 400
}
show uname -a
show cat /etc/os-release /proc/swaps /etc/resolv.conf
show df -h / /var/lib/etcd /var/lib/containerd
show ip -brief address
show ip -oneline link
show ip route
show ss -ltnup
show sysctl net.ipv4.ip_forward net.bridge.bridge-nf-call-iptables
show lsmod
show ls -lZ /usr/local/bin /usr/local/sbin /opt/cni/bin /etc/cni/net.d /etc/kubernetes /etc/haproxy /etc/keepalived /run/haproxy
show rpm -q haproxy keepalived container-selinux selinux-policy iptables-nft kernel-modules-extra
show dpkg-query -W haproxy keepalived iptables
show kubelet --version
show containerd --version
show sestatus
show getsebool haproxy_connect_any keepalived_connect_any
show ausearch --input-logs -m avc -ts boot
show firewall-cmd --list-all
show firewall-cmd --zone=trusted --list-sources
show ufw status verbose
show nft list chains
show systemctl --failed --no-pager
for unit in containerd kubelet haproxy keepalived; do
	show systemctl show --property Id,ActiveState,SubState,NRestarts,DropInPaths "$unit"
	show journalctl --no-pager --lines 200 --unit "$unit"
done
for log in /var/log/containers/etcd-*_kube-system_* /var/log/containers/kube-*_kube-system_* /var/log/containers/coredns-*_kube-system_* /var/log/containers/*_kube-flannel_*; do
	[ ! -f "$log" ] || show tail -n 60 "$log"
done
exit 0
