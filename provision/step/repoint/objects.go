package repoint

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates/flannel"
)

// configMaps ends with kubeadm-config, which therefore says whether the others were changed.
func configMaps(c *inventory.Cluster, from string) []kube.ConfigMapEdit {
	kubeconfig := func(content []byte) ([]byte, error) {
		return Kubeconfig(content, c.Spec.Endpoint.Address(), func(server string) bool { return server == from })
	}
	documents := func(content []byte) ([]byte, error) { return Documents(c, content) }
	return []kube.ConfigMapEdit{
		{Namespace: metav1.NamespacePublic, Name: "cluster-info", Optional: true, Edit: kube.EditKey("kubeconfig", kubeconfig)},
		{Namespace: metav1.NamespaceSystem, Name: kube.KubeProxy, Optional: true, Edit: kube.EditKey("kubeconfig.conf", kubeconfig)},
		{Namespace: metav1.NamespaceSystem, Name: layout.KubeadmConfigMap, Optional: true, Edit: kube.EditKey(layout.KubeadmConfigKey, documents)},
	}
}

// ConfigMaps gives kubeadm's ConfigMaps the session's endpoint in place of from, a "host:port".
func ConfigMaps(s *session.Session, from string) phase.Phase {
	explain := session.FromAPI(s, func(ctx context.Context, client *kube.Client) (changes []phase.Change, _ error) {
		for _, m := range configMaps(s.Cluster, from) {
			cm, err := m.Pending(ctx, client)
			if err != nil {
				return nil, err
			}
			if cm != nil {
				changes = append(changes, phase.Change{Kind: phase.ChangeObject, Name: m.String(), Text: "for the endpoint " + s.Endpoint()})
			}
		}
		return changes, nil
	})
	return phase.Phase{
		Name: "configmaps", Explain: explain,
		Done: func(ctx context.Context) (bool, error) {
			changes, err := explain(ctx)
			return len(changes) == 0, err
		},
		Do: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
			return kube.EditConfigMaps(ctx, client, configMaps(s.Cluster, from)...)
		}),
	}
}

// KubeadmConfig gives p the Done and the Do that edit the stored ClusterConfiguration.
func KubeadmConfig(s *session.Session, p phase.Phase, edit func([]byte) ([]byte, error)) phase.Phase {
	m := kube.ConfigMapEdit{Namespace: metav1.NamespaceSystem, Name: layout.KubeadmConfigMap, Edit: kube.EditKey(layout.KubeadmConfigKey, edit)}
	p.Done = session.FromAPI(s, func(ctx context.Context, client *kube.Client) (bool, error) {
		cm, err := m.Pending(ctx, client)
		return cm == nil, err
	})
	p.Do = s.WithAPI(func(ctx context.Context, client *kube.Client) error { return kube.EditConfigMaps(ctx, client, m) })
	return p
}

// Stored returns the endpoint in kubeadm-config.
func Stored(ctx context.Context, client *kube.Client) (string, error) {
	cm, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, layout.KubeadmConfigMap, metav1.GetOptions{})
	if err != nil {
		return "", err
	}
	return EndpointIn([]byte(cm.Data[layout.KubeadmConfigKey])), nil
}

// Restored follows the restore of a backup that may be older than a change of the endpoint. It
// edits the pod network in place, because a restore must work without the software that apply renders it from.
func Restored(s *session.Session) phase.Phase { return Data(s, "the backup has the former endpoint ") }

// Data replaces an endpoint that is Outdated. The notice begins with has, and goes on with that endpoint.
func Data(s *session.Session, has string) phase.Phase {
	c := newest(s)
	to := c.Spec.Endpoint.Address()
	return phase.Phase{
		Name: "endpoint",
		Done: func(ctx context.Context) (bool, error) {
			from, err := Outdated(ctx, s)
			return from == "", err
		},
		Do: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
			from, err := Outdated(ctx, s)
			if err != nil || from == "" {
				return err
			}
			phase.Tell(ctx, has+from+". kubeadm's ConfigMaps, kube-proxy and the pod network get "+to+"; check your own workloads for the old address")
			all := configMaps(c, from)
			if err := kube.EditConfigMaps(ctx, client, all[:len(all)-1]...); err != nil {
				return err
			}
			if err := client.RestartDaemons(ctx, metav1.NamespaceSystem, kube.KubeProxy); err != nil && !apierrors.IsNotFound(err) {
				return err
			}
			for _, namespace := range Namespaces {
				if err := retry.RetryOnConflict(retry.DefaultRetry, func() error { return workloads(ctx, client, namespace, from, c.Spec.Endpoint) }); err != nil {
					return err
				}
			}
			return kube.EditConfigMaps(ctx, client, all...)
		}),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "kubeadm's ConfigMaps, kube-proxy and the pod network", Text: "for the endpoint " + to}),
	}
}

// newest returns the inventory with the endpoint to which the cluster has moved. A repair may be given the one from before.
func newest(s *session.Session) *inventory.Cluster {
	if e := s.EndpointChange(); e != nil && e.Stage != state.EndpointMoving && s.Cluster.EndpointSettings().Same(e.From) {
		return cmp.Or(s.Cluster.Former(), s.Cluster)
	}
	return s.Cluster
}

// Outdated returns the endpoint in the cluster's data, if the inventory has another, and at least half of the
// masters agree with the inventory. One that was only edited must not move anything.
func Outdated(ctx context.Context, s *session.Session) (string, error) {
	to := newest(s).Spec.Endpoint.Address()
	from, err := session.FromAPI(s, Stored)(ctx)
	if err != nil || from == to || s.Cluster.IsAdopted() {
		return "", err
	}
	agrees, err := session.Gather(ctx, s, s.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) {
		admin, err := h.ReadFile(ctx, kubehost.AdminConf)
		if err != nil {
			return false, err
		}
		other, err := Kubeconfig(admin, to, func(string) bool { return true })
		return other == nil, err
	})
	if len(agrees) == 0 { // a master without the file has no say
		return "", err
	}
	asked := len(agrees)
	if maps.DeleteFunc(agrees, func(_ string, yes bool) bool { return !yes }); 2*len(agrees) < asked {
		return "", nil
	}
	return from, nil
}

// Namespaces are those of the workloads that ha-install gives the endpoint.
var Namespaces = []string{metav1.NamespaceSystem, flannel.Namespace}

func workloads(ctx context.Context, client *kube.Client, namespace, from string, to inventory.Endpoint) error {
	sets, err := client.AppsV1().DaemonSets(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for i := range sets.Items {
		if set := &sets.Items[i]; setEndpoint(&set.Spec.Template.Spec, from, to) {
			if _, err := client.AppsV1().DaemonSets(namespace).Update(ctx, set, metav1.UpdateOptions{FieldManager: kube.FieldManager}); err != nil {
				return err
			}
		}
	}
	deployments, err := client.AppsV1().Deployments(namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	for i := range deployments.Items {
		if d := &deployments.Items[i]; setEndpoint(&d.Spec.Template.Spec, from, to) {
			if _, err := client.AppsV1().Deployments(namespace).Update(ctx, d, metav1.UpdateOptions{FieldManager: kube.FieldManager}); err != nil {
				return err
			}
		}
	}
	return nil
}

// The variables that tell a client in a pod where the API is.
const hostVariable, portVariable = "KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"

// variables returns the container's own values for them, or nil.
func variables(c corev1.Container) (host, port *string) {
	for i, v := range c.Env {
		switch v.Name {
		case hostVariable:
			host = &c.Env[i].Value
		case portVariable:
			port = &c.Env[i].Value
		}
	}
	return host, port
}

func given(c corev1.Container, endpoint string) bool {
	host, port := variables(c)
	return host != nil && port != nil && net.JoinHostPort(*host, *port) == endpoint
}

// Given reports whether a pod's variables lead it to an endpoint, past the Service kubernetes.
func Given(pod *corev1.PodSpec, endpoint string) bool {
	return slices.ContainsFunc(slices.Concat(pod.InitContainers, pod.Containers), func(c corev1.Container) bool { return given(c, endpoint) })
}

func setEndpoint(pod *corev1.PodSpec, from string, to inventory.Endpoint) (changed bool) {
	for _, c := range slices.Concat(pod.InitContainers, pod.Containers) {
		if given(c, from) {
			host, port := variables(c)
			*host, *port, changed = to.Host, strconv.Itoa(to.Port), true
		}
	}
	return changed
}
