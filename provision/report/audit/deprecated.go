package audit

import "github.com/ha-install/ha-install/provision/machine/kubehost"

// Script prints a node's flags and file modes.
//
// Deprecated: Run no longer uses it, because it searches configuration files instead of parsing them.
const Script = kubehost.ProcessFunction + `files() { group=$1; shift; [ $# = 0 ] || stat -L -c "file $group %a %U:%G %n" -- "$@" 2>/dev/null; }
flags() { for pid in $2; do tr '\0' '\n' <"/proc/$pid/cmdline" | sed "s/^/flag $1 /"; return; done; }
named() { echo "$all" | sed -n "s/^flag $1 --$2=//p" | tail -n 1; }
api=$(processes kube-apiserver "$1" | head -n 1)
all=$(flags kube-apiserver "$api"
flags etcd "$(processes etcd "$2")"
flags kube-controller "$(processes kube-controller --kubeconfig=/etc/kubernetes/controller-manager.conf)"
flags kube-scheduler "$(processes kube-scheduler --kubeconfig=/etc/kubernetes/scheduler.conf)"
flags kubelet "$(systemctl show --property MainPID --value kubelet.service | grep -vx 0)")
echo "$all"
cd /etc/kubernetes || exit
for name in kube-apiserver kube-controller-manager kube-scheduler etcd; do files "$name" "$PWD/manifests/$name.yaml"; done
for name in scheduler.conf controller-manager.conf kubelet.conf; do files "$name" "$PWD/$name"; done
files admin "$PWD/admin.conf" "$PWD/super-admin.conf"
files pki $(find "$PWD/pki")
files certificates $(find "$PWD/pki" -name '*.crt')
files keys $(find "$PWD/pki" -name '*.key')
files ca "$PWD/pki/ca.crt"
files cni /etc/cni/net.d/*
files data "$(named etcd data-dir)"
files config "$(named kubelet config)"
files unit $(systemctl show --property FragmentPath,DropInPaths --value kubelet.service)
[ -n "$api" ] || exit 0
cd "/proc/$api/root" || exit 0
grep -soE '\b(aescbc|aesgcm|secretbox|kms|identity)"?:' ".$(named kube-apiserver encryption-provider-config)" | sed 's/^/provider /; s/[":]//g'
if cmp -s ".$(named etcd trusted-ca-file)" ".$(named kube-apiserver client-ca-file)"; then echo shared-ca; fi
sed 's/^/authentication /' ".$(named kube-apiserver authentication-config)" 2>/dev/null
exit 0
`
