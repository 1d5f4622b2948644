# shellcheck shell=sh
# Prints key=value lines about a node.

echo "kubeadm=$(kubeadm version -o short 2>/dev/null)"
if dpkg-query -W -f '${db:Status-Status}\n' kubelet 2>/dev/null | grep -qx installed || rpm --quiet --query kubelet 2>/dev/null; then echo packaged=yes; fi
systemctl show --property ExecStart --value kubelet.service | sed -n 's/.*argv\[\]=[^ ]* *\([^;]*\) ;.*/start=\1/p'
sed -n 's/^KUBELET_KUBEADM_ARGS="\(.*\)"$/flags=\1/p' /var/lib/kubelet/kubeadm-flags.env 2>/dev/null
for file in /etc/kubernetes/manifests/*; do
	[ ! -f "$file" ] || echo "manifest=${file##*/}"
done
for unit in haproxy keepalived; do
	! systemctl --quiet is-active "$unit.service" || echo "unit=$unit"
done
exit 0
