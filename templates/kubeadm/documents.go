// Package kubeadm generates kubeadm's configuration documents from kubeadm's own
// types, and compares them with a running cluster's. Like templates, it is pure.
package kubeadm

import (
	"fmt"
	"path"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	bootstraptokenv1 "k8s.io/kubernetes/cmd/kubeadm/app/apis/bootstraptoken/v1"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"
	"k8s.io/utils/ptr"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/fields"
)

// bootstrapTokenTTL is the life of the token that `kubeadm init` insists on
// making and that nothing uses: joins get their own, just in time.
const bootstrapTokenTTL = time.Minute

// firstResponseTimeout is how long kubeadm init waits for the API server's first response;
// it equals kubeadm's health timeout. The default of one minute counts from the
// kubelet's start and is too short for slow machines.
const firstResponseTimeout = 4 * time.Minute

// InitTokenDescription marks the unused token that kubeadm init creates.
const InitTokenDescription = "made by kubeadm init and not used"

// Init holds the options for `kubeadm init` and its phases.
type Init struct {
	// EtcdExisting makes etcd refuse to start on an empty data directory. Set
	// it once three voters exist, never at bootstrap.
	EtcdExisting bool
	// InitialCluster is etcd's --initial-cluster for a member that joins:
	// "cp-1=https://198.51.100.21:2380,...", itself included. Empty: kubeadm's
	// own, which names only the host itself.
	InitialCluster string
	// EtcdTag replaces the tag of kubeadm's etcd, unless it is empty or the inventory names one.
	EtcdTag string
	// Unpatched is for a host that lacks PatchFiles.
	Unpatched bool
}

func (o Init) etcdArgs() []v1beta4.Arg {
	args := etcdState(o.EtcdExisting)
	if o.InitialCluster != "" {
		args = append(args, v1beta4.Arg{Name: "initial-cluster", Value: o.InitialCluster})
	}
	return args
}

// Join says how a host joins.
type Join struct {
	// DiscoveryFile is the path, on the host, of what DiscoveryKubeconfig returned.
	DiscoveryFile string
}

// InitDocuments returns what the master h gives to `kubeadm init --config`:
// InitConfiguration, ClusterConfiguration, KubeletConfiguration and
// KubeProxyConfiguration. Validate has asked kubeadm's own validation about them. Run it
// with --skip-token-print, the one setting that has no field.
func InitDocuments(c *inventory.Cluster, h inventory.Host, o Init) ([]byte, error) {
	if h.Role != inventory.RoleControlPlane {
		return nil, fmt.Errorf("%s: init: role is %s, want %s", h.Name, h.Role, inventory.RoleControlPlane)
	}
	init, err := initConfiguration(c, h, o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", h.Name, err)
	}
	shared, err := sharedDocuments(c, o)
	if err != nil {
		return nil, err
	}
	return fields.YAML(append([]map[string]any{init}, shared...)...)
}

// JoinDocuments returns what h gives to `kubeadm join --config`; for a master
// it has the controlPlane section.
func JoinDocuments(c *inventory.Cluster, h inventory.Host, j Join) ([]byte, error) {
	if h.Role != inventory.RoleControlPlane && h.Role != inventory.RoleWorker {
		return nil, fmt.Errorf("%s: join: role is %s, want %s or %s", h.Name, h.Role, inventory.RoleControlPlane, inventory.RoleWorker)
	}
	if err := validateJoin(c, h, j); err != nil {
		return nil, fmt.Errorf("%s: kubeadm refuses what would be generated for join: %w", h.Name, err)
	}
	doc, err := joinConfiguration(c, h, j)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", h.Name, err)
	}
	return fields.YAML(doc)
}

// ClusterConfiguration returns the document that kubeadm keeps in the
// kubeadm-config ConfigMap, alone and not yet defaulted. It lacks Init.EtcdTag, which the software decides.
func ClusterConfiguration(c *inventory.Cluster, etcdExisting bool) ([]byte, error) {
	return Init{EtcdExisting: etcdExisting}.ClusterConfiguration(c)
}

// ClusterConfiguration is the function of that name, with all options.
func (o Init) ClusterConfiguration(c *inventory.Cluster) ([]byte, error) {
	doc, err := clusterConfiguration(c, o)
	if err != nil {
		return nil, err
	}
	return fields.YAML(doc)
}

// KubeletConfiguration returns the kubelets' document, alone and not yet defaulted.
func KubeletConfiguration(c *inventory.Cluster) ([]byte, error) {
	doc, err := kubeletConfiguration(c)
	if err != nil {
		return nil, err
	}
	return fields.YAML(doc)
}

// sharedDocuments are those that are equal on every master.
func sharedDocuments(c *inventory.Cluster, o Init) ([]map[string]any, error) {
	cluster, err := clusterConfiguration(c, o)
	if err != nil {
		return nil, err
	}
	kubelet, err := kubeletConfiguration(c)
	if err != nil {
		return nil, err
	}
	proxy, err := kubeProxyConfiguration(c)
	if err != nil {
		return nil, err
	}
	return []map[string]any{cluster, kubelet, proxy}, nil
}

func typeMeta(kind string) metav1.TypeMeta {
	return metav1.TypeMeta{APIVersion: v1beta4.SchemeGroupVersion.String(), Kind: kind}
}

func initConfiguration(c *inventory.Cluster, h inventory.Host, o Init) (map[string]any, error) {
	doc := &v1beta4.InitConfiguration{
		TypeMeta: typeMeta("InitConfiguration"),
		BootstrapTokens: []bootstraptokenv1.BootstrapToken{{
			Description: InitTokenDescription,
			TTL:         &metav1.Duration{Duration: bootstrapTokenTTL},
		}},
		NodeRegistration: nodeRegistration(c, h),
		LocalAPIEndpoint: localAPIEndpoint(h),
		// It would print a token and commands that nobody should run.
		SkipPhases: []string{"show-join-command"},
		Timeouts:   &v1beta4.Timeouts{KubernetesAPICall: &metav1.Duration{Duration: firstResponseTimeout}},
	}
	if !o.Unpatched {
		doc.Patches = &v1beta4.Patches{Directory: patchDir}
	}
	return fields.Object(doc)
}

func joinConfiguration(c *inventory.Cluster, h inventory.Host, j Join) (map[string]any, error) {
	doc := &v1beta4.JoinConfiguration{
		TypeMeta:         typeMeta("JoinConfiguration"),
		NodeRegistration: nodeRegistration(c, h),
		Discovery:        v1beta4.Discovery{File: &v1beta4.FileDiscovery{KubeConfigPath: j.DiscoveryFile}},
	}
	if h.Role == inventory.RoleControlPlane {
		doc.ControlPlane = &v1beta4.JoinControlPlane{LocalAPIEndpoint: localAPIEndpoint(h)}
	}
	m, err := fields.Object(doc)
	if err != nil {
		return nil, err
	}
	return m, nil
}

func localAPIEndpoint(h inventory.Host) v1beta4.APIEndpoint {
	return v1beta4.APIEndpoint{AdvertiseAddress: h.InternalAddress, BindPort: templates.APIServerPort}
}

func nodeRegistration(c *inventory.Cluster, h inventory.Host) v1beta4.NodeRegistrationOptions {
	policy := corev1.PullIfNotPresent
	if c.Spec.Software.Source != inventory.SourceInstalled {
		// The bundle supplies every image. A missing one should fail at once rather than
		// wait for a pull.
		policy = corev1.PullNever
	}
	return v1beta4.NodeRegistrationOptions{
		Name:                  h.Name,
		CRISocket:             templates.ContainerdSocket,
		Taints:                taints(h),
		KubeletExtraArgs:      kubeletArgs(h),
		IgnorePreflightErrors: slices.Clone(c.Spec.Preflight.IgnoreErrors),
		ImagePullPolicy:       policy,
		ImagePullSerial:       ptr.To(false),
	}
}

// KubeletArgs returns the flags that kubeadm is told to give a host's kubelet.
func KubeletArgs(h inventory.Host) (args []inventory.Arg) {
	if !slices.ContainsFunc(h.KubeletArgs, func(arg inventory.Arg) bool { return arg.Name == "node-ip" }) {
		args = append(args, inventory.Arg{Name: "node-ip", Value: h.NodeIPs()})
	}
	for _, file := range templates.KubeletDropIn(h) {
		args = append(args, inventory.Arg{Name: "config-dir", Value: path.Dir(file.Path)})
	}
	return append(args, h.KubeletArgs...)
}

func kubeletArgs(h inventory.Host) (args []v1beta4.Arg) {
	for _, arg := range KubeletArgs(h) {
		args = append(args, v1beta4.Arg(arg))
	}
	return args
}

// taints returns the host's taints. nil selects kubeadm's default (the
// control-plane taint on a master); an empty list means none.
func taints(h inventory.Host) []corev1.Taint {
	if h.Taints == nil {
		return nil
	}
	list := make([]corev1.Taint, 0, len(h.Taints))
	for _, t := range h.Taints {
		list = append(list, corev1.Taint{Key: t.Key, Value: t.Value, Effect: corev1.TaintEffect(t.Effect)})
	}
	return list
}

// mergeRaw lays the user's fields over doc and decodes the result back into a
// new T, so that a field which kubeadm does not know is an error that names it.
func mergeRaw[T any](at string, doc *T, raw map[string]any) (map[string]any, error) {
	base, err := fields.Object(doc)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", at, err)
	}
	fields.Sparse(base)
	if len(raw) == 0 {
		return base, nil
	}
	for _, key := range []string{"apiVersion", "kind"} {
		if v, ok := raw[key]; ok && v != base[key] {
			return nil, fmt.Errorf("%s: %s is %v, want %v", at, key, v, base[key])
		}
	}
	merged := fields.Merge(base, raw)
	return merged, fields.Strict(at, merged, new(T))
}
