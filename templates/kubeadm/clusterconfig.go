package kubeadm

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubeproxyv1alpha1 "k8s.io/kube-proxy/config/v1alpha1"
	kubeletv1beta1 "k8s.io/kubelet/config/v1beta1"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/scheme"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"
	"sigs.k8s.io/yaml"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/internal/memo"
	"github.com/ha-install/ha-install/templates/timing"
)

// goawayChance closes the HTTP/2 connection of one request in a thousand, so
// long-lived clients rebalance after a master returns.
const goawayChance = "0.001"

func clusterConfiguration(c *inventory.Cluster, o Init) (map[string]any, error) {
	if _, err := templates.Release(c); err != nil {
		return nil, err
	}
	doc := ownClusterConfiguration(c, o)
	raw, err := withoutEmptySections(c, doc)
	if err != nil {
		return nil, err
	}
	if !c.IsAdopted() { // its volumes have worked, and must keep their names
		raw = withPluginsMerged(c, withVolumesMerged(doc, raw))
	}
	return mergeRaw("spec.kubeadm.clusterConfiguration", doc, raw)
}

// ownClusterConfiguration has the installer's settings, without the inventory's raw fields.
func ownClusterConfiguration(c *inventory.Cluster, o Init) *v1beta4.ClusterConfiguration {
	doc := &v1beta4.ClusterConfiguration{
		TypeMeta:             typeMeta("ClusterConfiguration"),
		ClusterName:          c.Metadata.Name,
		KubernetesVersion:    c.Spec.Kubernetes.Version,
		ControlPlaneEndpoint: c.Spec.Endpoint.Address(),
		CertificatesDir:      templates.PKIDir,
		Networking: v1beta4.Networking{
			PodSubnet:     c.Spec.Network.PodCIDRs(),
			ServiceSubnet: c.Spec.Network.ServiceCIDRs(),
			DNSDomain:     c.Spec.Network.DNSDomain,
		},
		Etcd:  v1beta4.Etcd{Local: &v1beta4.LocalEtcd{DataDir: templates.EtcdDataDir}},
		Proxy: v1beta4.Proxy{Disabled: c.Spec.Network.CNI.WithoutKubeProxy()},
	}
	if !c.IsAdopted() {
		quota := cmp.Or(c.Defaults().EtcdQuota, mostQuota)
		doc.Etcd.Local.ExtraArgs = []v1beta4.Arg{{Name: "quota-backend-bytes", Value: strconv.FormatInt(quota, 10)}}
		doc.APIServer = apiServer(c)
		doc.ControllerManager.ExtraArgs = []v1beta4.Arg{{Name: "profiling", Value: "false"}}
		doc.Scheduler.ExtraArgs = []v1beta4.Arg{{Name: "profiling", Value: "false"}}
		addDefaults(c, doc)
	}
	mountMasterFiles(c, doc)
	if c.Spec.Failover == inventory.FailoverFast {
		shortenTimeouts(c, doc)
	}
	doc.Etcd.Local.ExtraArgs = append(doc.Etcd.Local.ExtraArgs, o.etcdArgs()...)
	doc.Etcd.Local.ImageTag = o.EtcdTag
	return doc
}

// etcdState makes etcd refuse to start on an empty data directory.
func etcdState(existing bool) []v1beta4.Arg {
	if !existing {
		return nil
	}
	return []v1beta4.Arg{{Name: "initial-cluster-state", Value: "existing"}}
}

func apiServer(c *inventory.Cluster) v1beta4.APIServer {
	return v1beta4.APIServer{
		ControlPlaneComponent: v1beta4.ControlPlaneComponent{
			ExtraArgs: []v1beta4.Arg{
				{Name: "admission-control-config-file", Value: templates.AdmissionConfigPath},
				{Name: "audit-log-maxage", Value: "30"},
				{Name: "audit-log-maxbackup", Value: "10"},
				{Name: "audit-log-maxsize", Value: "100"},
				{Name: "audit-log-path", Value: templates.AuditLogPath},
				{Name: "audit-policy-file", Value: templates.AuditPolicyPath},
				{Name: "authentication-config", Value: templates.AuthenticationPath},
				{Name: "encryption-provider-config", Value: templates.EncryptionConfigPath},
				{Name: "goaway-chance", Value: goawayChance},
				{Name: "profiling", Value: "false"},
				{Name: "shutdown-delay-duration", Value: timing.ShutdownDelay.String()},
				{Name: "shutdown-watch-termination-grace-period", Value: timing.WatchDrain.String()},
			},
			ExtraVolumes: []v1beta4.HostPathMount{
				{Name: "ha-install-apiserver", HostPath: templates.APIServerDir, MountPath: templates.APIServerDir, ReadOnly: true, PathType: corev1.HostPathDirectory},
				{Name: "ha-install-audit", HostPath: templates.AuditLogDir, MountPath: templates.AuditLogDir, PathType: corev1.HostPathDirectoryOrCreate},
			},
		},
		CertSANs: certSANs(c),
	}
}

// certSANs returns every name that a client may use for any API server. Each
// master has the names of all masters, so its certificate stays valid when masters
// are replaced or reached through a tunnel.
func certSANs(c *inventory.Cluster) []string {
	var sans []string
	if !c.BalancesLocally() { // 127.0.0.1 must come last: what follows it counts as the inventory's
		sans = EndpointNames(c)
	}
	if former := c.Former(); former != nil {
		sans = append(sans, EndpointNames(former)...)
	}
	// It counts as the inventory's, so that upgrade adds it to a running cluster.
	sans = slices.DeleteFunc(sans, func(name string) bool { return name == c.Spec.LoadBalancer.IPv6VIP })
	for _, h := range c.ControlPlanes() {
		sans = append(sans, h.Name, h.InternalAddress, h.Address)
	}
	sans = append(sans, "localhost", "127.0.0.1")
	if name := secondName(c); name != "" {
		sans = append(sans, name)
	}
	var unique []string
	for _, san := range sans {
		if !slices.Contains(unique, san) {
			unique = append(unique, san)
		}
	}
	return unique
}

// secondName returns the name or address that only people use for the API, or "". No mode has both.
func secondName(c *inventory.Cluster) string {
	return cmp.Or(c.Spec.LoadBalancer.DNSName, c.Spec.LoadBalancer.IPv6VIP)
}

// EndpointNames returns the names that the API servers' certificates have for the endpoint's sake.
func EndpointNames(c *inventory.Cluster) []string {
	names := []string{c.Spec.Endpoint.Host, c.Spec.LoadBalancer.VIP, secondName(c)}
	return slices.Compact(slices.DeleteFunc(names, func(name string) bool { return name == "" || name == inventory.LocalEndpointHost }))
}

func kubeletConfiguration(c *inventory.Cluster) (map[string]any, error) {
	doc := &kubeletv1beta1.KubeletConfiguration{
		TypeMeta:           metav1.TypeMeta{APIVersion: kubeletv1beta1.SchemeGroupVersion.String(), Kind: "KubeletConfiguration"},
		RotateCertificates: true,
		// Regular pods get half. Static pods get the rest, in which etcd moves leadership
		// and the API server shuts down gracefully.
		ShutdownGracePeriod:             metav1.Duration{Duration: 30 * time.Second},
		ShutdownGracePeriodCriticalPods: metav1.Duration{Duration: 15 * time.Second},
		ContainerLogMaxSize:             "50Mi",
	}
	if c.IsAdopted() {
		doc = &kubeletv1beta1.KubeletConfiguration{TypeMeta: doc.TypeMeta}
	}
	if byPriority, _ := c.Spec.Kubeadm.KubeletConfiguration["shutdownGracePeriodByPodPriority"].([]any); len(byPriority) > 0 {
		// A kubelet does not start with both kinds.
		doc.ShutdownGracePeriod, doc.ShutdownGracePeriodCriticalPods = metav1.Duration{}, metav1.Duration{}
	}
	merged, err := mergeRaw("spec.kubeadm.kubeletConfiguration", doc, kubeletFields(c))
	for _, field := range KubeletFieldsTooNew(c) {
		delete(merged, field) // kubeadm would drop it, and it would seem unapplied forever
	}
	return merged, err
}

func kubeProxyConfiguration(c *inventory.Cluster) (map[string]any, error) {
	doc := &kubeproxyv1alpha1.KubeProxyConfiguration{
		TypeMeta: metav1.TypeMeta{APIVersion: kubeproxyv1alpha1.SchemeGroupVersion.String(), Kind: "KubeProxyConfiguration"},
	}
	return mergeRaw("spec.kubeadm.kubeProxyConfiguration", doc, c.Spec.Kubeadm.KubeProxyConfiguration)
}

// ComparableConfiguration normalizes a ClusterConfiguration document, so
// equivalent documents have equal bytes. It applies kubeadm's defaults and sorts
// arguments and SANs. It drops the version, which upgrades change.
func ComparableConfiguration(document []byte) ([]byte, error) { return normalized(document) }

var normalized = memo.Of(normalize)

func normalize(document []byte) ([]byte, error) {
	doc := &v1beta4.ClusterConfiguration{}
	if err := yaml.UnmarshalStrict(document, doc); err != nil {
		return nil, err
	}
	scheme.Scheme.Default(doc)
	doc.KubernetesVersion, doc.ControlPlaneEndpoint = "", WithDefaultPort(doc.ControlPlaneEndpoint)
	slices.Sort(doc.APIServer.CertSANs)
	lists := [][]v1beta4.Arg{doc.APIServer.ExtraArgs, doc.ControllerManager.ExtraArgs, doc.Scheduler.ExtraArgs}
	if doc.Etcd.Local != nil {
		lists = append(lists, doc.Etcd.Local.ExtraArgs)
	}
	for _, args := range lists {
		slices.SortStableFunc(args, func(a, b v1beta4.Arg) int { return strings.Compare(a.Name, b.Name) })
	}
	return yaml.Marshal(doc)
}
