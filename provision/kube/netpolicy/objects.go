package netpolicy

import (
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube"
)

const healthPort = 20244 // kube-router's default

// Labels are those of the firewall's pods.
func Labels() map[string]string { return map[string]string{"k8s-app": Name} }

// Objects returns what to apply, in order. The ServiceAccount comes first: see Installed.
func Objects(c *inventory.Cluster, image string) ([]*unstructured.Unstructured, error) {
	meta := metav1.ObjectMeta{Name: Name, Namespace: metav1.NamespaceSystem, Labels: Labels()}
	unscoped := metav1.ObjectMeta{Name: Name, Labels: Labels()}
	read := []string{"get", "list", "watch"}
	return kube.ForApply(
		&corev1.ServiceAccount{ObjectMeta: meta},
		// Upstream's build watches Services and their endpoints whichever of its parts run.
		&rbacv1.ClusterRole{ObjectMeta: unscoped, Rules: []rbacv1.PolicyRule{
			{APIGroups: []string{""}, Resources: []string{"namespaces", "nodes", "pods", "services"}, Verbs: read},
			{APIGroups: []string{"discovery.k8s.io"}, Resources: []string{"endpointslices"}, Verbs: read},
			{APIGroups: []string{"networking.k8s.io"}, Resources: []string{"networkpolicies"}, Verbs: read},
		}},
		&rbacv1.ClusterRoleBinding{
			ObjectMeta: unscoped,
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: Name},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Name: Name, Namespace: metav1.NamespaceSystem}},
		},
		&appsv1.DaemonSet{ObjectMeta: meta, Spec: appsv1.DaemonSetSpec{
			Selector: &metav1.LabelSelector{MatchLabels: Labels()},
			Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: Labels()}, Spec: pod(c, image)},
			UpdateStrategy: appsv1.DaemonSetUpdateStrategy{
				Type: appsv1.RollingUpdateDaemonSetStrategyType,
				// A node's rules stay in force while its pod is replaced.
				RollingUpdate: &appsv1.RollingUpdateDaemonSet{MaxUnavailable: new(intstr.FromString("34%"))},
			},
		}},
	)
}

func arguments(n inventory.Network) []string {
	args := []string{
		"--run-firewall=true", "--run-router=false", "--run-service-proxy=false", "--enable-cni=false",
		"--service-cluster-ip-range=" + n.ServiceCIDRs(),
		// A firewall's reload flushes the rules, and nothing tells kube-router. All pods are open until its next sync.
		"--iptables-sync-period=10s",
	}
	if n.HasIPv6() { // without it, every pod is open over IPv6
		args = append(args, "--enable-ipv6=true")
	}
	if n.Family() == inventory.IPv6 {
		args = append(args, "--enable-ipv4=false")
	}
	return args
}

func pod(c *inventory.Cluster, image string) corev1.PodSpec {
	lock := &corev1.HostPathVolumeSource{Path: "/run/xtables.lock", Type: new(corev1.HostPathFileOrCreate)}
	return corev1.PodSpec{
		HostNetwork:        true,
		PriorityClassName:  "system-node-critical",
		ServiceAccountName: Name,
		Tolerations:        []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
		NodeSelector:       map[string]string{corev1.LabelOSStable: "linux"},
		Volumes:            []corev1.Volume{{Name: "xtables-lock", VolumeSource: corev1.VolumeSource{HostPath: lock}}},
		Containers: []corev1.Container{{
			Name: "kube-router", Image: image,
			Args: arguments(c.Spec.Network),
			Env: []corev1.EnvVar{
				{Name: "NODE_NAME", ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: "spec.nodeName"}}},
				// On a new node the endpoint works before kube-proxy does.
				{Name: "KUBERNETES_SERVICE_HOST", Value: c.Spec.Endpoint.Host},
				{Name: "KUBERNETES_SERVICE_PORT", Value: strconv.Itoa(c.Spec.Endpoint.Port)},
			},
			Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{
				corev1.ResourceCPU: resource.MustParse("50m"), corev1.ResourceMemory: resource.MustParse("50Mi"),
			}},
			ReadinessProbe: &corev1.Probe{
				ProbeHandler:  corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Path: "/healthz", Port: intstr.FromInt32(healthPort)}},
				PeriodSeconds: 3, TimeoutSeconds: 3,
				FailureThreshold: 10, // it reports itself unhealthy while a sync takes longer than the period
			},
			SecurityContext:          &corev1.SecurityContext{Capabilities: &corev1.Capabilities{Add: []corev1.Capability{"NET_ADMIN", "NET_RAW"}}},
			TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError,
			VolumeMounts:             []corev1.VolumeMount{{Name: "xtables-lock", MountPath: lock.Path}},
		}},
	}
}
