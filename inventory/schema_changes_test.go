package inventory

const (
	changeNever   = "No. apply refuses another value."
	changeFormat  = "No. It has only one value."
	changeNextRun = "Yes. The next command uses it."
	changeApply   = "Yes, with apply."
	changeRuntime = "Yes, with apply, one node at a time."
	changeUpgrade = "Yes, with upgrade, even without a new Kubernetes version."
	changeRollout = "Yes, with apply, which restarts one node at a time. An only master needs upgrade --accept-outage."
	changeNode    = "Yes, with apply. It also removes those that it has set, and leaves all others alone."
	changePackage = "Yes. apply installs a new one, and never removes one."
	changeBackup  = "Yes. backup schedule or apply updates the masters."
)

// changes says whether and how a field can change on a running cluster, by "Type.field". A field
// that is not listed inherits from the field that contains it.
var changes = map[string]string{
	"Cluster.apiVersion": changeFormat,
	"Cluster.kind":       changeFormat,
	"Metadata.name":      "No. Every host is marked with the name, and preflight refuses a host of another cluster.",

	"Spec.kubernetes":  "Yes, with upgrade: to a newer patch, or to a later minor.",
	"Spec.endpoint":    "Only with migrate endpoint. apply refuses another value.",
	"Spec.ssh":         changeNextRun,
	"Spec.preflight":   changeNextRun,
	"Spec.pki":         "Only with certs rotate-ca. apply refuses CAs that are not the cluster's.",
	"Spec.kubeadm":     changeRollout,
	"Spec.failover":    changeRollout,
	"Spec.masterFiles": changeRollout,
	"Spec.firewall":    changeApply,
	"Spec.addons":      changeApply,
	"Spec.proxy":       changeRuntime,
	"Spec.registries":  changeRuntime,
	"Spec.containerd":  changeRuntime,

	"Spec.packages":  changePackage,
	"Group.packages": changePackage,
	"Host.packages":  changePackage,

	"Spec.authentication": "Yes, with apply, one master at a time and without restarts.",

	"Spec.adopted":      "No. You can neither add this section to a cluster that ha-install made, nor remove it from an adopted one.",
	"Adoption.packages": "Yes. The next upgrade uses it.",
	"Adoption.patches":  "Yes. They take effect when a master joins or is upgraded.",

	"LoadBalancer.mode":            "Yes, with migrate endpoint. apply switches only between dedicated and masters, if the endpoint and its port stay.",
	"LoadBalancer.vip":             "Yes, with migrate endpoint.",
	"LoadBalancer.interface":       changeApply,
	"LoadBalancer.virtualRouterID": "Yes, with apply. The VIP is gone for about a second.",
	"LoadBalancer.ipv6VIP":         "Add it with apply, which restarts the masters for their certificates. Replace it with migrate endpoint.",
	"LoadBalancer.dnsName":         changeRollout,
	"LoadBalancer.frontends":       changeApply,

	"Spec.hosts":                 "Yes. apply joins new hosts. Run remove for a node before you delete its entry.",
	"Host.name":                  "No. Run remove, change the name, and run apply.",
	"Host.role":                  "No. Run remove, change the role, and run apply.",
	"Host.address":               "Yes, if the internal address stays the same.",
	"Host.internalAddress":       "Yes, with migrate addresses, once the host has the new address.",
	"Host.ipv6Address":           "Yes, with migrate addresses, once the host has the new address.",
	"Host.zone":                  changeApply,
	"Group.zone":                 changeApply,
	"Host.labels":                changeNode,
	"Host.taints":                changeNode,
	"Host.kubeletArgs":           changeRollout,
	"Host.kubeletConfiguration":  changeRollout,
	"Host.containerd":            changeRuntime,
	"Host.group":                 changeApply,
	"Spec.hostsFrom":             "Yes. apply joins the hosts that appear in the file. It never removes one that disappears.",
	"Spec.groups":                changeApply,
	"Group.labels":               changeNode,
	"Group.taints":               changeNode,
	"Group.kubeletArgs":          changeRollout,
	"Group.kubeletConfiguration": changeRollout,
	"Group.containerd":           changeRuntime,
	"Group.ssh":                  changeNextRun,
	"Host.ssh":                   changeNextRun,

	"Network.podCIDR":             changeNever,
	"Network.serviceCIDR":         changeNever,
	"Network.ipv6":                "Only by adding it, with migrate network.",
	"Network.dnsDomain":           changeNever,
	"CNI.plugin":                  "From flannel to cilium, with migrate network. Other changes need your own migration: apply leaves the old pod network in place.",
	"Cilium.version":              changeApply,
	"Cilium.values":               changeApply,
	"Cilium.kubeProxyReplacement": changeNever,
	"CNI.backend":                 "Not without your own migration. apply rewrites flannel's ConfigMap, but does not restart flannel.",
	"CNI.port":                    changeNever,
	"CNI.manifests":               changeApply,
	"CNI.networkPolicy":           changeApply,

	"Software.source":         "Yes. New hosts get that software with apply, and running nodes with upgrade.",
	"Software.bundle":         "Yes. New hosts get that software with apply, and running nodes with upgrade.",
	"Software.mirror":         changeNextRun,
	"Software.mirrorFor":      changeNextRun,
	"Software.extraTrust":     changeNextRun,
	"Software.trust":          changeNextRun,
	"Software.skipSignatures": changeNextRun,
	"Software.versions":       changeUpgrade,

	"Spec.certificates": changeApply,
	"Spec.etcd":         changeApply,
	"Spec.alerts":       changeApply,

	"Backup.schedule":   changeBackup + " With off, apply removes the timers, and keeps the backups.",
	"Backup.keep":       changeBackup,
	"Backup.keepDays":   changeBackup,
	"Backup.log":        changeBackup,
	"Backup.recipients": changeBackup + " Earlier backups keep their recipients.",
	"Backup.copies":     changeBackup,
}
