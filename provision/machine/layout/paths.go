package layout

import "github.com/ha-install/ha-install/provision/machine/kubehost"

// Where ha-install keeps its state on a host.
const (
	StateDir   = "/var/lib/ha-install"
	MarkerFile = StateDir + "/cluster.json"
)

// RestoreDir holds the snapshot on each master during a restore.
const RestoreDir = StateDir + "/restore"

// PreUpgradeRoot holds the files saved before each upgrade and certificate renewal.
const PreUpgradeRoot = StateDir + "/before"

// UpgradeMarkerFile exists while a node's components are being replaced.
const UpgradeMarkerFile = StateDir + "/owed/upgrade"

// EtcdStepFile exists while an upgrade takes a master's etcd to an intermediate version.
// It holds the manifest for that version.
const EtcdStepFile = StateDir + "/owed/etcd-step"

// RestartOwedFile exists from the staging of a node's new files until their readers have restarted.
const RestartOwedFile = StateDir + "/owed/restart"

// SavedNodeFile holds a host's Node while that is deleted and made again with an IPv6 subnet.
const SavedNodeFile = StateDir + "/owed/node.json"

// SettingsFile holds the kubeadm documents from which a master's static pods were last
// written. A master created by kubeadm init has none until its first upgrade;
// kubeadm-config describes its pods instead.
const SettingsFile = kubehost.ConfigDir + "/settings.yaml"

// StoredConfigFile holds the kubeadm documents from which a master last wrote kubeadm-config.
const StoredConfigFile = kubehost.ConfigDir + "/stored/cluster.yaml"

// ParkedManifestDir holds the static pod manifests while the pods must not run. It is next
// to the kubelet's manifest directory, so moves are atomic.
const ParkedManifestDir = "/etc/kubernetes/ha-install-restore"

// The static pod manifests and etcd data that show that a host is a master.
const (
	EtcdManifest  = kubehost.ManifestDir + "/etcd.yaml"
	EtcdMemberDir = kubehost.EtcdDir + "/member"

	APIServerManifest = kubehost.ManifestDir + "/kube-apiserver.yaml"
)

// MasterCredentials lists the files that controlplane.PrepareMasterScript generates.
var MasterCredentials = []string{
	kubehost.AdminConf,
	kubehost.KubeletConf,
	"/etc/kubernetes/controller-manager.conf",
	"/etc/kubernetes/scheduler.conf",
	kubehost.PKIDir + "/apiserver.crt",
	kubehost.PKIDir + "/apiserver-kubelet-client.crt",
	kubehost.PKIDir + "/apiserver-etcd-client.crt",
	kubehost.PKIDir + "/front-proxy-client.crt",
	kubehost.PKIDir + "/etcd/server.crt",
	kubehost.PKIDir + "/etcd/peer.crt",
	kubehost.PKIDir + "/etcd/healthcheck-client.crt",
}

// Where kubeadm stores the cluster's configuration, in kube-system.
const (
	KubeadmConfigMap = "kubeadm-config"
	KubeadmConfigKey = "ClusterConfiguration"
)

// AdoptedFile exists on a host that kubeadm set up. Such a host keeps its own container runtime
// and units, also after it was cleaned.
const AdoptedFile = StateDir + "/adopted"
