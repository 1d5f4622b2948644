package rotate

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/clusterdns"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/templates/flannel"
	"github.com/ha-install/ha-install/templates/timing"
)

// The controller manager publishes the pods' CA in this ConfigMap of every namespace.
const rootCAConfigMap, rootCAKey = "kube-root-ca.crt", "ca.crt"

// awaitPublished waits until new pods get the CAs that the rotation wants them to trust.
func (r *rotation) awaitPublished() phase.Phase {
	published := phase.Check{Name: "the controller manager to publish the CAs", Run: func(ctx context.Context) error {
		for _, namespace := range []string{flannel.Namespace, metav1.NamespaceSystem} {
			bundles, err := r.podsBundles(ctx, namespace)
			if err != nil {
				return err
			}
			for _, cm := range bundles {
				if _, differs := trustIn(r.cas, []byte(cm.Data[rootCAKey])); differs {
					return fmt.Errorf("ConfigMap %s/%s is not updated", cm.Namespace, cm.Name)
				}
			}
		}
		return nil
	}}
	return phase.Phase{Name: "publish", Gate: []phase.Check{published}, GateTimeout: timing.RestartTimeout}
}

// podsBundles returns the ConfigMap with the pods' CA of a namespace, or of each.
func (r *rotation) podsBundles(ctx context.Context, namespace string) ([]corev1.ConfigMap, error) {
	return session.FromAPI(r.Session, func(ctx context.Context, client *kube.Client) ([]corev1.ConfigMap, error) {
		list, err := client.CoreV1().ConfigMaps(namespace).List(ctx, metav1.ListOptions{FieldSelector: "metadata.name=" + rootCAConfigMap})
		if err != nil {
			return nil, err
		}
		return list.Items, nil
	})(ctx)
}

// oldPods returns the pods of a namespace, or of all, that may have loaded only the old CA.
func (r *rotation) oldPods(ctx context.Context, namespace string) (old []corev1.Pod, err error) {
	bundles, err := r.podsBundles(ctx, namespace)
	if err != nil {
		return nil, err
	}
	err = session.EachPodOf(ctx, r.Session, namespace, "", func(pod corev1.Pod) {
		if predates(r.cas, pod, bundles) {
			old = append(old, pod)
		}
	})
	return old, err
}

// predates reports whether a live pod mounts its namespace's bundle, and is older than the new CA
// in it. Most programs read that file once. Both times are by the API servers' clocks.
func predates(cas *pki.Rotation, pod corev1.Pod, bundles []corev1.ConfigMap) bool {
	ended := pod.DeletionTimestamp != nil || pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
	i := slices.IndexFunc(bundles, func(cm corev1.ConfigMap) bool { return cm.Namespace == pod.Namespace })
	if ended || i < 0 || !slices.ContainsFunc(pod.Spec.Volumes, hasRootCA) {
		return false
	}
	return !cas.TrustsNext([]byte(bundles[i].Data[rootCAKey])) ||
		slices.ContainsFunc(bundles[i].ManagedFields, func(change metav1.ManagedFieldsEntry) bool { return pod.CreationTimestamp.Before(change.Time) })
}

func hasRootCA(v corev1.Volume) bool {
	if v.Projected == nil {
		return v.ConfigMap != nil && v.ConfigMap.Name == rootCAConfigMap
	}
	return slices.ContainsFunc(v.Projected.Sources, func(s corev1.VolumeProjection) bool { return s.ConfigMap != nil && s.ConfigMap.Name == rootCAConfigMap })
}

// describePods names the first few.
func describePods(pods []corev1.Pod) string {
	const most = 10
	var names []string
	for _, pod := range pods[:min(most, len(pods))] {
		names = append(names, pod.Namespace+"/"+pod.Name)
	}
	if len(pods) > most {
		names = append(names, fmt.Sprint("and ", len(pods)-most, " more"))
	}
	return strings.Join(names, ", ")
}

// ownDaemons are the DaemonSets that ha-install and kubeadm have made, in the order of their restarts.
func (r *rotation) ownDaemons() []types.NamespacedName {
	return []types.NamespacedName{
		{Namespace: metav1.NamespaceSystem, Name: kube.KubeProxy},
		netplugin.AgentOf(r.Cluster),
		{Namespace: metav1.NamespaceSystem, Name: netpolicy.Name},
		{Namespace: metav1.NamespaceSystem, Name: clusterdns.DaemonSet},
	}
}

// restartOwnPods rolls them one after the other.
func (r *rotation) restartOwnPods() phase.Stage {
	stage := phase.InSequence(r.ownDaemons(), func(set types.NamespacedName) phase.Phase {
		p := r.restartDaemons(set.Namespace, set.Name)
		if set.Name == clusterdns.DaemonSet {
			p.Gate = []phase.Check{podnetwork.MovingLookups(r.Session, p.Gate[0])}
		}
		return p
	})
	if t := netplugin.Of(r.Cluster).Traits(); t.Operator != "" {
		stage.Phases = append(stage.Phases, r.restartOperator(t))
	}
	return stage
}

// restartOperator deletes all its pods at once: no packet depends on them.
func (r *rotation) restartOperator(t netplugin.Traits) phase.Phase {
	isOperator := func(pod corev1.Pod) bool { return podnetwork.IsOperator(r.Cluster, pod) }
	return phase.Phase{
		Name: t.Operator,
		Done: func(ctx context.Context) (bool, error) {
			pods, err := r.oldPods(ctx, t.Agent.Namespace)
			return !slices.ContainsFunc(pods, isOperator), err
		},
		Do: func(ctx context.Context) error {
			return podnetwork.DeletePods(ctx, r.Session, t.Agent.Namespace, isOperator)
		},
		Gate: []phase.Check{podnetwork.OperatorRuns(r.Session)}, GateTimeout: timing.RestartTimeout,
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeRestart, Name: "Deployment " + t.Agent.Namespace + "/" + t.Operator, Text: "its pods load both CAs"}),
	}
}

func (r *rotation) restartDaemons(namespace, name string) phase.Phase {
	renewed := func(ctx context.Context) (bool, error) {
		pods, err := r.oldPods(ctx, namespace)
		return !slices.ContainsFunc(pods, func(pod corev1.Pod) bool {
			owner := metav1.GetControllerOf(&pod)
			return owner != nil && owner.Kind == "DaemonSet" && owner.Name == name
		}), err
	}
	return phase.Phase{
		Name: name, Done: renewed,
		Do: r.WithAPI(func(ctx context.Context, client *kube.Client) error {
			return client.RestartDaemons(ctx, namespace, name)
		}),
		Gate:        []phase.Check{gate.RolledOut(r.Session, namespace, name)},
		GateTimeout: gate.RolloutTimeout(r.Session),
		Explain:     phase.Explains(phase.Change{Kind: phase.ChangeRestart, Name: "DaemonSet " + namespace + "/" + name, Text: "its pods load both CAs"}),
	}
}
