// Package flannel makes the manifests of the pod network that is there by default.
package flannel

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/fields"
)

// Image is the pod network's image. The plugin binary, `flannel`, and
// the conflist lie on the hosts already.
const Image = repository + "v0.29.0"

const repository = "ghcr.io/flannel-io/flannel:"

// imageAmong prefers a bundle's flannel. The bundle may be older than this program, and its hosts may reach no registry.
func imageAmong(bundled []string) string {
	for _, image := range bundled {
		if strings.HasPrefix(image, repository) {
			return image
		}
	}
	return Image
}

const (
	name = "kube-flannel"
	// DaemonSet names flannel's DaemonSet.
	DaemonSet = name
	// Namespace holds all of flannel's objects.
	Namespace = "kube-flannel"
)

// Annotations of a Node. In dual stack, flannel tunnels from the first IPv6 address of its interface, which
// may be a temporary one. Only PinnedIPv6 can name another, no kubelet can set that, and flannel reads it
// only when it starts.
const (
	AnnotationPrefix = "flannel.alpha.coreos.com/"
	PinnedIPv6       = AnnotationPrefix + "node-public-ipv6"
	AnnouncedIPv6    = AnnotationPrefix + "public-ipv6"
)

// Manifests returns the manifests of the embedded pod network as YAML documents,
// in the order in which they are applied. bundled are the bundle's images, if any.
func Manifests(c *inventory.Cluster, bundled ...string) ([]byte, error) {
	config, err := networkOf(c)
	if err != nil {
		return nil, err
	}
	meta := metav1.ObjectMeta{Name: name, Namespace: Namespace, Labels: labels()}
	unscoped := metav1.ObjectMeta{Name: name, Labels: labels()}
	objects := []any{
		&corev1.Namespace{
			TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Namespace"},
			// It configures the host's network; "baseline" would refuse that.
			ObjectMeta: metav1.ObjectMeta{Name: Namespace, Labels: map[string]string{
				"pod-security.kubernetes.io/enforce": "privileged",
				"pod-security.kubernetes.io/audit":   "privileged",
				"pod-security.kubernetes.io/warn":    "privileged",
			}},
		},
		&corev1.ServiceAccount{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "ServiceAccount"}, ObjectMeta: meta},
		clusterRole(unscoped),
		&rbacv1.ClusterRoleBinding{
			TypeMeta:   metav1.TypeMeta{APIVersion: rbacv1.SchemeGroupVersion.String(), Kind: "ClusterRoleBinding"},
			ObjectMeta: unscoped,
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: name},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Name: name, Namespace: Namespace}},
		},
		&corev1.ConfigMap{
			TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
			ObjectMeta: meta,
			Data:       map[string]string{ConfigKey: config},
		},
		daemonSet(c, meta, imageAmong(bundled)),
	}
	docs := make([]map[string]any, 0, len(objects))
	for _, o := range objects {
		m, err := fields.Object(o)
		if err != nil {
			return nil, fmt.Errorf("flannel: %w", err)
		}
		docs = append(docs, m)
	}
	return fields.YAML(docs...)
}

func labels() map[string]string { return map[string]string{"app": "flannel"} }

// Backend is the part of flannel's configuration that all nodes must agree on.
type Backend struct {
	Type inventory.CNIBackend
	Port int `json:",omitempty"`
}

// The ConfigMap with flannel's configuration, and its key.
const (
	ConfigMap = name
	ConfigKey = "net-conf.json"
)

// networkOf is flannel's own configuration.
func networkOf(c *inventory.Cluster) (string, error) {
	backend := backendOf(c)
	if backend != inventory.CNIBackendVXLAN && backend != inventory.CNIBackendHostGW {
		return "", fmt.Errorf("spec.network.cni.backend %q: want %s or %s", backend, inventory.CNIBackendVXLAN, inventory.CNIBackendHostGW)
	}
	config := map[string]any{"Backend": Backend{Type: backend, Port: c.Spec.Network.CNI.Port}}
	for _, cidr := range strings.Split(c.Spec.Network.PodCIDRs(), ",") {
		prefix, err := netip.ParsePrefix(strings.TrimSpace(cidr))
		switch {
		case err != nil:
			return "", fmt.Errorf("spec.network.podCIDR %q: want a network such as 10.244.0.0/16", cidr)
		case prefix.Addr().Is6():
			config["EnableIPv6"], config["IPv6Network"] = true, prefix.String()
		default:
			config["Network"] = prefix.String()
		}
	}
	if _, v4 := config["Network"]; !v4 {
		config["EnableIPv4"] = false
	}
	data, err := json.MarshalIndent(config, "", "  ")
	if err != nil {
		return "", fmt.Errorf("flannel: %w", err)
	}
	return string(data) + "\n", nil
}

func backendOf(c *inventory.Cluster) inventory.CNIBackend {
	if c.Spec.Network.CNI.Backend == "" {
		return inventory.CNIBackendVXLAN
	}
	return c.Spec.Network.CNI.Backend
}

func clusterRole(meta metav1.ObjectMeta) *rbacv1.ClusterRole {
	return &rbacv1.ClusterRole{
		TypeMeta:   metav1.TypeMeta{APIVersion: rbacv1.SchemeGroupVersion.String(), Kind: "ClusterRole"},
		ObjectMeta: meta,
		Rules: []rbacv1.PolicyRule{
			{APIGroups: []string{""}, Resources: []string{"pods"}, Verbs: []string{"get"}},
			{APIGroups: []string{""}, Resources: []string{"nodes"}, Verbs: []string{"get", "list", "watch"}},
			{APIGroups: []string{""}, Resources: []string{"nodes/status"}, Verbs: []string{"patch"}},
		},
	}
}

func daemonSet(c *inventory.Cluster, meta metav1.ObjectMeta, image string) *appsv1.DaemonSet {
	return &appsv1.DaemonSet{
		TypeMeta:   metav1.TypeMeta{APIVersion: appsv1.SchemeGroupVersion.String(), Kind: "DaemonSet"},
		ObjectMeta: meta,
		Spec: appsv1.DaemonSetSpec{
			Selector: &metav1.LabelSelector{MatchLabels: labels()},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: labels()},
				Spec:       pod(c, image),
			},
		},
	}
}

func pod(c *inventory.Cluster, image string) corev1.PodSpec {
	hostPath := func(name, path string, kind corev1.HostPathType) corev1.Volume {
		source := &corev1.HostPathVolumeSource{Path: path, Type: ptr.To(kind)}
		return corev1.Volume{Name: name, VolumeSource: corev1.VolumeSource{HostPath: source}}
	}
	config := &corev1.ConfigMapVolumeSource{LocalObjectReference: corev1.LocalObjectReference{Name: name}}
	return corev1.PodSpec{
		HostNetwork:        true,
		PriorityClassName:  "system-node-critical",
		ServiceAccountName: name,
		// The network comes before the node is ready, on every node.
		Tolerations:  []corev1.Toleration{{Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule}, {Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute}},
		NodeSelector: map[string]string{corev1.LabelOSStable: "linux"},
		Containers:   []corev1.Container{container(c, image)},
		Volumes: []corev1.Volume{
			hostPath("run", "/run/flannel", corev1.HostPathDirectoryOrCreate),
			hostPath("xtables-lock", "/run/xtables.lock", corev1.HostPathFileOrCreate),
			{Name: "config", VolumeSource: corev1.VolumeSource{ConfigMap: config}},
		},
	}
}

func args(network inventory.Network) []string {
	// The node's own address, not the one of the default route: a host
	// with two interfaces would tunnel through the wrong one.
	// Looking whether its rules are still there starts a dozen processes, and it
	// would look every 5 s. kube-proxy puts its own back as often as this.
	all := []string{"--ip-masq", "--kube-subnet-mgr", "--iface=$(HOST_IP)", "--iptables-resync=30"}
	if network.Family() == inventory.IPv6 && network.CNI.Backend == inventory.CNIBackendHostGW {
		// That backend exits unless the two flags agree, and only IPv4 gives this one a default.
		all = append(all, "--public-ip=$(HOST_IP)")
	}
	return all
}

func container(c *inventory.Cluster, image string) corev1.Container {
	field := func(name, path string) corev1.EnvVar {
		return corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: path}}}
	}
	return corev1.Container{
		Name:    name,
		Image:   image,
		Command: []string{"/opt/bin/flanneld"},
		Args:    args(c.Spec.Network),
		Env: []corev1.EnvVar{
			field("POD_NAME", "metadata.name"),
			field("POD_NAMESPACE", "metadata.namespace"),
			field("HOST_IP", "status.hostIP"),
			{Name: "EVENT_QUEUE_DEPTH", Value: "5000"},
			// The endpoint itself: the Service of that name works only once
			// kube-proxy does, and on a new node flannel would first wait for
			// 30 seconds and then die.
			{Name: "KUBERNETES_SERVICE_HOST", Value: c.Spec.Endpoint.Host},
			{Name: "KUBERNETES_SERVICE_PORT", Value: strconv.Itoa(c.Spec.Endpoint.Port)},
		},
		Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{
			corev1.ResourceCPU: resource.MustParse("50m"), corev1.ResourceMemory: resource.MustParse("50Mi"),
		}},
		SecurityContext: &corev1.SecurityContext{
			Privileged:   ptr.To(false),
			Capabilities: &corev1.Capabilities{Add: []corev1.Capability{"NET_ADMIN", "NET_RAW"}},
		},
		VolumeMounts: []corev1.VolumeMount{
			{Name: "run", MountPath: "/run/flannel"},
			{Name: "xtables-lock", MountPath: "/run/xtables.lock"},
			{Name: "config", MountPath: "/etc/kube-flannel", ReadOnly: true},
		},
	}
}
