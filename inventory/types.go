// Package inventory turns inventory.yaml into a validated Cluster. It does no
// I/O beyond the bytes it is given and never talks to a host.
package inventory

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/ha-install/ha-install/inventory/strictyaml"
)

// The identity of the document that this package reads.
const (
	APIVersion = "ha-install.io/v1alpha1"
	Kind       = "Cluster"
)

// Cluster is one inventory document.
type Cluster struct {
	// The version of the inventory's format. Write ha-install.io/v1alpha1.
	APIVersion string `json:"apiVersion"`
	// The kind of this document. Write Cluster.
	Kind string `json:"kind"`
	// The identity of the cluster.
	Metadata Metadata `json:"metadata"`
	// The cluster that you want.
	Spec Spec `json:"spec"`

	source *strictyaml.Source // where each value was written; nil when not made by Parse
	sum    string
	node   string            // the path of the host that For was called with
	former *EndpointSettings // see WithFormer

	defaults *atomic.Pointer[Defaults] // see ForRun
}

// SHA256 is the sum of the file that the inventory was parsed from, as
// sha256sum prints it; "" when it was not made by Parse.
func (c *Cluster) SHA256() string { return c.sum }

// Metadata names the cluster; the name is what destructive commands ask for.
type Metadata struct {
	// The cluster's name, a DNS label such as prod. Commands that delete data ask you to type it.
	Name string `json:"name"`
}

// Spec is the desired state of the cluster.
type Spec struct {
	// The release of Kubernetes that the cluster runs.
	Kubernetes Kubernetes `json:"kubernetes"`
	// The address at which clients and kubelets reach the API. You must set it, unless loadBalancer.mode
	// is local. Default: the balancer on each node.
	Endpoint Endpoint `json:"endpoint"`
	// The balancer that serves the endpoint.
	LoadBalancer LoadBalancer `json:"loadBalancer,omitempty"`
	// How ha-install logs in to all hosts. A host's own ssh section overrides it field by field.
	SSH SSH `json:"ssh,omitempty"`
	// Every machine of the cluster. Production needs 3, 5 or 7 masters. You must list them, unless
	// hostsFrom does. Default: the hosts of hostsFrom.
	Hosts []Host `json:"hosts"`
	// A file that lists further hosts, and is read at each run: the output of terraform output -json, an
	// Ansible inventory, or k0sctl.yaml. The path is relative to the inventory. Default: none.
	HostsFrom string `json:"hostsFrom,omitempty"`
	// Settings that several hosts share. Default: none.
	Groups []Group `json:"groups,omitempty"`
	// The networks of pods and Services.
	Network Network `json:"network,omitempty"`
	// Where programs and images come from.
	Software Software `json:"software,omitzero"`
	// Your own certificate authorities, instead of generated ones.
	PKI PKI `json:"pki,omitempty"`
	// Whether and when the masters renew their own certificates.
	Certificates Certificates `json:"certificates,omitzero"`
	// The upkeep of etcd that the masters do by themselves.
	Etcd Etcd `json:"etcd,omitzero"`
	// Exceptions to the checks that run before a host is changed.
	Preflight Preflight `json:"preflight,omitempty"`
	// When etcd is backed up, who can read the keys in a backup, and where copies go.
	Backup Backup `json:"backup,omitempty"`
	// Whom the masters tell when a host, etcd or a backup fails.
	Alerts Alerts `json:"alerts,omitzero"`
	// Settings that are merged, key by key, over the generated configuration of kubeadm.
	Kubeadm Kubeadm `json:"kubeadm,omitempty"`
	// Files that every master gets in /etc/kubernetes/master-files, such as an audit policy. The API server,
	// the controller manager and the scheduler can read them if one of their flags points there. Default: none.
	MasterFiles []MasterFile `json:"masterFiles,omitempty"`
	// Marks a cluster that kubeadm made. ha-install adopt --from writes this section. Default: the cluster
	// is one that ha-install made.
	Adopted *Adoption `json:"adopted,omitempty"`
	// How soon a dead leader, or the pods of a dead node, are replaced. Default: standard.
	Failover Failover `json:"failover,omitempty"`
	// Who opens the cluster's ports in a host's firewalld, ufw or nftables. Default: check.
	Firewall FirewallMode `json:"firewall,omitempty"`
	// The HTTP proxy of containerd and the kubelet on every node.
	Proxy Proxy `json:"proxy,omitzero"`
	// Where and how containerd pulls the images of workloads. Default: each image comes from its own
	// registry, without a login.
	Registries []Registry `json:"registries,omitempty"`
	// Further system packages of every node, such as open-iscsi. Default: none.
	Packages []string `json:"packages,omitempty"`
	// Manifests and Helm charts that apply installs, in this order. Default: none.
	Addons []Addon `json:"addons,omitempty"`
	// Logins through OpenID Connect, beside client certificates and service accounts.
	Authentication Authentication `json:"authentication,omitempty"`
	// Settings that are merged, key by key, over the generated configuration of containerd. They use the
	// layout of its version 3. Default: none.
	Containerd map[string]any `json:"containerd,omitempty"`
}

// Kubernetes says which release the cluster runs.
type Kubernetes struct {
	// A release such as v1.36.3. The oldest accepted minor is 1.33.
	Version string `json:"version"`
}

// Endpoint is the address that clients and kubelets use for the API.
type Endpoint struct {
	// The virtual IP address (VIP), which no host may use, or a DNS name for it. With an external
	// balancer, it is that balancer's address or name. You must set it, unless loadBalancer.mode is local.
	// Default: 127.0.0.1, the only value that this mode accepts.
	Host string `json:"host"`
	// The port of the API at the endpoint. Default: 6443; 8443 if loadBalancer.mode is masters, and 7443
	// if it is local.
	Port int `json:"port,omitempty"`
}

// BalancerMode says where the balancer in front of the API servers runs.
type BalancerMode string

const (
	BalancerDedicated BalancerMode = "dedicated" // HAProxy and keepalived on hosts with role load-balancer
	BalancerMasters   BalancerMode = "masters"   // HAProxy and keepalived on every master
	BalancerExternal  BalancerMode = "external"  // your own balancer, which ha-install only checks
	BalancerLocal     BalancerMode = "local"     // HAProxy on every node, for that node alone; no VIP
)

// LoadBalancer configures the balancer that serves the endpoint.
type LoadBalancer struct {
	// Where the balancer runs. Default: dedicated, or external for an adopted cluster.
	Mode BalancerMode `json:"mode,omitempty"`
	// The address that keepalived moves between the balancers. You must set it if endpoint.host is a DNS
	// name, except with the modes external and local, which have none. Default: endpoint.host.
	VIP string `json:"vip,omitempty"`
	// An IPv6 address that moves together with an IPv4 VIP. The API and the frontends answer there too.
	// Default: none.
	IPv6VIP string `json:"ipv6VIP,omitempty"`
	// The network interface that carries the VIP on the balancers. Default: the one that has the host's
	// internal address.
	Interface string `json:"interface,omitempty"`
	// The VRRP router ID, from 1 to 255. No other VRRP group on the network may use it. Default: 51.
	VirtualRouterID int `json:"virtualRouterID,omitempty"`
	// Further TCP ports that the balancers forward to nodes, such as 80 and 443 for an ingress. Default:
	// none.
	Frontends []Frontend `json:"frontends,omitempty"`
	// With mode local, a DNS name of yours that has a record for each master. It goes into the API
	// servers' certificates, and into the kubeconfigs of people. Default: none.
	DNSName string `json:"dnsName,omitempty"`
}

// SSH says how hosts are reached. Host.SSH overrides it field by field.
type SSH struct {
	// The user to log in as. Default: what ~/.ssh/config says, else root.
	User string `json:"user,omitempty"`
	// The port of sshd. Default: what ~/.ssh/config says, else 22.
	Port int `json:"port,omitempty"`
	// Files with private keys. Each path is relative to the inventory, or starts with ~/. Default: the
	// keys that ssh would use.
	IdentityFiles []string `json:"identityFiles,omitempty"`
	// Whether to use the keys of the agent at $SSH_AUTH_SOCK. Default: true.
	Agent *bool `json:"agent,omitempty"`
	// The jump host through which ha-install connects. Default: the ProxyJump of ~/.ssh/config, else none.
	Bastion *Bastion `json:"bastion,omitempty"`
	// Files in the format of ssh's known_hosts. Each path is relative to the inventory, or starts with ~/.
	// Default: the files that ssh would use, such as ~/.ssh/known_hosts.
	KnownHosts []string `json:"knownHosts,omitempty"`
	// The public keys of one host, each written as "ssh-ed25519 AAAA...". They replace known_hosts for
	// that host. spec.ssh cannot have them, because hosts do not share keys. Default: the keys in
	// known_hosts.
	HostKeys []string `json:"hostKeys,omitempty"`
	// Whether to become root through sudo. Default: true, unless the user is root.
	Sudo *bool `json:"sudo,omitempty"`
	// A file whose first line is the password that sudo asks for. The path is relative to the inventory,
	// or starts with ~/. Default: none.
	SudoPasswordFile string `json:"sudoPasswordFile,omitempty"`
}

// Bastion is a jump host; it is verified like any other host.
type Bastion struct {
	// The jump host's IP address or DNS name. In a host's own ssh section, the word none reaches that host
	// without the common bastion.
	Address string `json:"address"`
	// The port of sshd on the jump host. Default: what ~/.ssh/config says, else 22.
	Port int `json:"port,omitempty"`
	// The user on the jump host. Default: what ~/.ssh/config says, else root.
	User string `json:"user,omitempty"`
	// Files with private keys for the jump host. Default: the keys that ssh would use.
	IdentityFiles []string `json:"identityFiles,omitempty"`
	// The jump host's public keys, each written as "ssh-ed25519 AAAA...". Default: the keys in
	// known_hosts.
	HostKeys []string `json:"hostKeys,omitempty"`
}

// Role is what a host does in the cluster.
type Role string

const (
	RoleControlPlane Role = "control-plane" // a master, with etcd and the API server; you may also write master
	RoleLoadBalancer Role = "load-balancer" // runs HAProxy and keepalived, and is not a Node
	RoleWorker       Role = "worker"        // runs your pods
)

// Host is one machine. After Parse, it includes the settings of its group.
type Host struct {
	// The name of the Node and of the etcd member. It is lower case, has at most 63 characters, and may
	// include a domain. A range such as w-[01:40] stands for up to 1000 hosts, and their addresses then
	// need a range of the same length.
	Name string `json:"name"`
	// The IP address or DNS name at which SSH reaches the host.
	Address string `json:"address"`
	// The IP address that the other hosts use for this one. You must set it if address is a DNS name.
	// Default: address.
	InternalAddress string `json:"internalAddress,omitempty"`
	// The IPv6 address that the other nodes use for this one. Each node of a cluster with
	// spec.network.ipv6 needs one, on the interface of its internal address. Default: none.
	IPv6Address string `json:"ipv6Address,omitempty"`
	// What the host does in the cluster.
	Role Role `json:"role"`
	// The name of an entry of spec.groups, whose settings this host gets unless it has its own. Default: none.
	Group string `json:"group,omitempty"`
	// The rack, room or site that may fail together with the host, such as rack-a. It also labels the Node.
	// If any host has a zone, all masters and balancers need one. Default: that of its group, or none.
	Zone string `json:"zone,omitempty"`
	// Labels of the Node, such as example.com/disk: fast. Default: none.
	Labels map[string]string `json:"labels,omitempty"`
	// Taints of the Node. An empty list lets all pods run on a master. Default: none on a worker, and the
	// usual NoSchedule taint on a master.
	Taints []Taint `json:"taints,omitempty"`
	// Further command-line flags of this host's kubelet. Default: none.
	KubeletArgs []Arg `json:"kubeletArgs,omitempty"`
	// Fields that are merged, key by key, over spec.kubeadm.kubeletConfiguration and the group's, for this
	// host's kubelet. Default: none.
	KubeletConfiguration map[string]any `json:"kubeletConfiguration,omitempty"`
	// Settings that are merged, key by key, over spec.containerd and the group's, for this host. Default: none.
	Containerd map[string]any `json:"containerd,omitempty"`
	// System packages of this host, beside those of spec.packages and of its group. Default: none.
	Packages []string `json:"packages,omitempty"`
	// How ha-install logs in to this host. A field that you leave out here comes from its group, or else
	// from spec.ssh.
	SSH SSH `json:"ssh,omitempty"`
}

// Taint has the fields of core/v1 Taint that a user sets.
type Taint struct {
	// The taint's key, with an optional domain, such as example.com/gpu.
	Key string `json:"key"`
	// The taint's value. Default: empty.
	Value string `json:"value,omitempty"`
	// What happens to pods that do not tolerate the taint.
	Effect string `json:"effect"`
}

// Network holds the cluster's own networks.
type Network struct {
	// The addresses of pods. Each node takes a /24 of them, or a /64 if the cluster has only IPv6. No host
	// may have one. Default: 10.244.0.0/16, or none for an adopted cluster.
	PodCIDR string `json:"podCIDR,omitempty"`
	// The addresses of Services. No host may have one of them. Default: 10.96.0.0/12.
	ServiceCIDR string `json:"serviceCIDR,omitempty"`
	// IPv6 networks beside podCIDR and serviceCIDR, which make the cluster dual stack. Default: only IPv4.
	IPv6 IPv6Networks `json:"ipv6,omitzero"`
	// The DNS domain of Services. Default: cluster.local.
	DNSDomain string `json:"dnsDomain,omitempty"`
	// The pod network.
	CNI CNI `json:"cni,omitempty"`
}

// CIDRs returns, for each family, the pod network, unless an adopted cluster names none, and the service network.
func (n Network) CIDRs() (all []string) {
	for _, stack := range n.Stacks() {
		all = append(all, strings.Fields(stack.PodCIDR+" "+stack.ServiceCIDR)...)
	}
	return all
}

// CNIPlugin names the provider of the pod network.
type CNIPlugin string

const (
	CNIFlannel   CNIPlugin = "flannel"   // ha-install installs flannel
	CNICilium    CNIPlugin = "cilium"    // ha-install installs Cilium, as a Helm release
	CNIManifests CNIPlugin = "manifests" // ha-install applies your manifests, in order
	CNINone      CNIPlugin = "none"      // you or an addon; nodes stay NotReady until then
)

// CNIBackend is how flannel carries packets from host to host.
type CNIBackend string

const (
	CNIBackendVXLAN  CNIBackend = "vxlan"   // a tunnel, which works across routers
	CNIBackendHostGW CNIBackend = "host-gw" // plain routes; all nodes must share one layer 2 network
)

// CNI says which pod network is installed.
type CNI struct {
	// Who provides the pod network. Default: flannel, or none for an adopted cluster.
	Plugin CNIPlugin `json:"plugin,omitempty"`
	// How flannel carries packets between hosts. Default: vxlan.
	Backend CNIBackend `json:"backend,omitempty"`
	// The UDP port of the tunnel of flannel or Cilium. Choose another on VMware NSX, which drops packets to
	// 8472. Default: 8472.
	Port int `json:"port,omitempty"`
	// The files that the plugin manifests applies, in order. Each path is relative to the inventory.
	// Default: none.
	Manifests []string `json:"manifests,omitempty"`
	// Whether NetworkPolicies have an effect. It applies only to flannel and Cilium. Default: enforce with
	// Cilium, and on a new cluster whose software has the firewall's image; a running flannel stays as it is.
	NetworkPolicy NetworkPolicy `json:"networkPolicy,omitempty"`
	// The settings of the plugin cilium.
	Cilium Cilium `json:"cilium,omitzero"`
}

// SoftwareSource says where binaries and images come from.
type SoftwareSource string

const (
	SourceUpstream  SoftwareSource = "upstream"  // downloaded to your machine, and sent over SSH
	SourceBundle    SoftwareSource = "bundle"    // taken from one file, and sent over SSH
	SourceInstalled SoftwareSource = "installed" // already on the hosts
)

// Software says where binaries and images come from.
type Software struct {
	// Where the software comes from. Default: bundle if you name one, else upstream.
	Source SoftwareSource `json:"source,omitempty"`
	// A file that ha-install bundle create wrote. The path is relative to the inventory. Default: none.
	Bundle string `json:"bundle,omitempty"`
	// Servers to download from, instead of upstream's.
	Mirror Mirror `json:"mirror,omitzero"`
	// A mirror for each source, which goes before mirror. A key is one of upstream's hosts, such as ghcr.io,
	// with an optional path. Its value replaces that part of each address. Default: $HA_INSTALL_MIRROR_FOR.
	MirrorFor map[string]string `json:"mirrorFor,omitempty"`
	// A file of CA certificates and PGP keys that replace the built-in signers. The path is relative to
	// the inventory. Default: $HA_INSTALL_TRUST, else the built-in signers.
	Trust string `json:"trust,omitempty"`
	// A file of CA certificates and PGP keys to trust besides the others. The path is relative to the
	// inventory. Default: $HA_INSTALL_EXTRA_TRUST, else none.
	ExtraTrust string `json:"extraTrust,omitempty"`
	// The software whose sums are checked, but not its signatures. Every run then prints a warning.
	// Default: none.
	SkipSignatures []string `json:"skipSignatures,omitempty"`
	// Other releases of the software whose version kubeadm does not choose.
	Versions SoftwareVersions `json:"versions,omitzero"`
}

// Mirror names servers with copies of upstream's files and images.
type Mirror struct {
	// A URL that has the directories dl.k8s.io, github.com and so on below it. Default:
	// $HA_INSTALL_MIRROR_FILES, else upstream's servers.
	Files string `json:"files,omitempty"`
	// A registry that replaces the registry of every image. Default: $HA_INSTALL_MIRROR_IMAGES, else
	// upstream's registries.
	Images string `json:"images,omitempty"`
}

// SoftwareVersions chooses releases of the software that kubeadm does not choose.
type SoftwareVersions struct {
	// A release of containerd 2, such as 2.3.8. Default: the tested release.
	Containerd string `json:"containerd,omitempty"`
	// A release of runc, such as 1.6.0. Default: the tested release.
	Runc string `json:"runc,omitempty"`
	// A release of the CNI plugins, such as 1.10.0. Default: the tested release.
	CNIPlugins string `json:"cniPlugins,omitempty"`
}

// PKI lets the user bring CA files: the cluster's CA, or all eight (cluster, front-proxy and
// etcd CA, each certificate and key; the service-account pair).
type PKI struct {
	// A directory that is laid out like /etc/kubernetes/pki. It needs ca.crt and ca.key, and all or none of
	// etcd/ca.crt, etcd/ca.key, front-proxy-ca.crt, front-proxy-ca.key, sa.key and sa.pub. A CA may be an
	// intermediate, with its chain. The path is relative to the inventory. Default: apply generates these files.
	Directory string `json:"directory,omitempty"`
}

// Preflight tunes the checks before a host is touched.
type Preflight struct {
	// The names of checks whose failure becomes a warning. A name is ha-install's, such as Memory, or
	// kubeadm's, such as SystemVerification. Default: none.
	IgnoreErrors []string `json:"ignoreErrors,omitempty"`
}

// Kubeadm holds raw fields, merged key by key over what is generated.
type Kubeadm struct {
	// Fields of kubeadm's ClusterConfiguration (kubeadm.k8s.io/v1beta4), such as the flags of the API
	// server. Default: none.
	ClusterConfiguration map[string]any `json:"clusterConfiguration,omitempty"`
	// Fields of the KubeletConfiguration (kubelet.config.k8s.io/v1beta1) of all nodes. Default: none.
	KubeletConfiguration map[string]any `json:"kubeletConfiguration,omitempty"`
	// Fields of the KubeProxyConfiguration (kubeproxy.config.k8s.io/v1alpha1). Default: none.
	KubeProxyConfiguration map[string]any `json:"kubeProxyConfiguration,omitempty"`
}

// CertificateLifetimeFloor is how long any given CA certificate must still be valid.
const CertificateLifetimeFloor = 30 * 24 * time.Hour
