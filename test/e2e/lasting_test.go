//go:build e2e

package e2e

import (
	"maps"
	"strings"
	"testing"
)

// lastingFootprint lists what two clusters from the same inventory share: files (mode, owner,
// content), units and control plane processes. A leftover partial upload would show. It omits
// the content of keys, certificates and kubeconfigs, step records, files moved aside, and the
// mode of a directory that containerd creates after a reset. It also omits what the masters' backups
// write and run at any time. It samples processes twice, because a forking process briefly appears twice.
const lastingFootprint = `set -u
cd /
find etc/kubernetes etc/haproxy etc/keepalived etc/containerd etc/cni etc/systemd/system etc/sysctl.d etc/modules-load.d etc/crictl.yaml \
	usr/local/bin opt/cni var/lib/ha-install var/lib/etcd var/lib/kubelet/config.yaml var/lib/kubelet/kubeadm-flags.env \
	-xdev \( -path 'var/lib/ha-install/*/*' -o -path var/lib/ha-install/kept -o -path 'var/lib/etcd/member/*' -o -name '*.ha-install-[0-9]*' \
		-o -path var/lib/ha-install/backups -o -name '*backup-state.json*' -o -name '*log-state.json*' \) -prune -o -printf '%p %y %m %u %l\n' 2>/dev/null |
	sed 's|^etc/cni/net.d d [0-9]* |etc/cni/net.d d - |' | sort
find etc/kubernetes/manifests etc/haproxy etc/keepalived etc/containerd etc/cni etc/systemd/system etc/sysctl.d etc/modules-load.d etc/crictl.yaml \
	usr/local/bin opt/cni var/lib/kubelet/config.yaml var/lib/kubelet/kubeadm-flags.env \
	-xdev -type f ! -path '*.ha-install-[0-9]*' ! -name '*.crt' ! -name '*.pem' 2>/dev/null | sort | xargs -r sha256sum
systemctl list-unit-files --no-legend --no-pager | awk '{print "unit", $1, $2}' | sort
systemctl list-units --type=service --state=running,failed,activating --no-legend --no-pager --plain |
	awk '$1 !~ /^(user@|session|systemd-|hainstall-backup|hainstall-receive@)/ {print $3, $4, $1}' | sort
look() { for p in /proc/[0-9]*; do read -r name <$p/comm && case $name in
	kubelet|etcd|kube-apiserver|kube-controller*|kube-scheduler|kube-proxy|flanneld|haproxy|keepalived) echo "$p process $name";; esac
done 2>/dev/null; }
{ look; sleep 0.3; look; } | sort | uniq -d | cut -d ' ' -f 2- | sort | uniq -c
exit 0
`

// lasting returns each host's footprint. The key "cluster" holds the nodes' labels and taints,
// and the names of the objects that kubeadm, the pod network and the installer create.
func lasting(t *testing.T) map[string]string {
	t.Helper()
	awaitProbePodsGone(t) // they are temporary
	all := maps.Clone(onEach(t, baseHosts, lastingFootprint))
	all["cluster"] = strings.Join([]string{
		kubectl(t, "get", "nodes", "-o", `jsonpath={range .items[*]}{.metadata.name} {.metadata.labels} {.spec.taints}{"\n"}{end}`),
		kubectl(t, "get", "namespaces,clusterroles,clusterrolebindings", "-o", "name"),
		kubectl(t, "get", "daemonsets,deployments,services,configmaps,serviceaccounts,roles,rolebindings", "--all-namespaces", "-o",
			`jsonpath={range .items[*]}{.kind} {.metadata.namespace}/{.metadata.name}{"\n"}{end}`),
		kubectl(t, "get", "secrets", "--all-namespaces", "-o", `jsonpath={range .items[*]}{.type} {.metadata.namespace}{"\n"}{end}`),
	}, "\n")
	return all
}
