package session

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/paging"
	"github.com/ha-install/ha-install/provision/kube/unlisted"
	"github.com/ha-install/ha-install/templates/timing"
)

// FetchNode returns one Node.
func FetchNode(ctx context.Context, s *Session, name string) (*corev1.Node, error) {
	return FromAPI(s, func(ctx context.Context, client *kube.Client) (*corev1.Node, error) {
		return client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
	})(ctx)
}

// HasNode reports whether the cluster has a Node.
func HasNode(ctx context.Context, s *Session, name string) (bool, error) {
	return FromAPI(s, func(ctx context.Context, client *kube.Client) (bool, error) {
		_, err := client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return false, nil
		}
		return err == nil, err
	})(ctx)
}

// FetchNodes returns all Nodes, listed or not.
func FetchNodes(ctx context.Context, s *Session) ([]corev1.Node, error) {
	return FromAPI(s, func(ctx context.Context, client *kube.Client) ([]corev1.Node, error) {
		list, err := client.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
		if err != nil {
			return nil, err
		}
		return list.Items, nil
	})(ctx)
}

// FetchConfigMap returns one of kube-system.
func FetchConfigMap(ctx context.Context, s *Session, name string) (*corev1.ConfigMap, error) {
	return FromAPI(s, func(ctx context.Context, client *kube.Client) (*corev1.ConfigMap, error) {
		return client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, name, metav1.GetOptions{})
	})(ctx)
}

// AskPatiently asks until an API server answers. An interrupted run may just have restarted one.
func AskPatiently[T any](ctx context.Context, s *Session, what string, ask func(context.Context, *kube.Client) (T, error)) (answer T, _ error) {
	ctx, cancel := timing.WithTimeout(ctx, phase.DefaultGateTimeout, timing.StepTrips)
	defer cancel()
	err := phase.Wait(ctx, phase.Check{Name: what, Run: s.WithAPI(func(ctx context.Context, client *kube.Client) (err error) {
		answer, err = ask(ctx, client)
		return err
	})})
	return answer, err
}

// FetchUnlisted returns the Nodes that the inventory lacks. It asks patiently.
func FetchUnlisted(ctx context.Context, s *Session) (unlisted.Nodes, error) {
	return AskPatiently(ctx, s, "the list of Nodes", func(ctx context.Context, client *kube.Client) (unlisted.Nodes, error) {
		return unlisted.Read(ctx, client, s.Cluster)
	})
}

// EachPod visits all pods of the cluster. It asks patiently.
func EachPod(ctx context.Context, s *Session, visit func(corev1.Pod)) error {
	return EachPodOf(ctx, s, metav1.NamespaceAll, "", visit)
}

// EachPodOf is EachPod for a namespace and a field selector. It holds only one page in memory.
func EachPodOf(ctx context.Context, s *Session, namespace, fields string, visit func(corev1.Pod)) error {
	for page := (metav1.ListOptions{FieldSelector: fields, Limit: paging.Size}); ; {
		pods, err := AskPatiently(ctx, s, "the list of pods", func(ctx context.Context, client *kube.Client) (*corev1.PodList, error) {
			pods, err := client.CoreV1().Pods(namespace).List(ctx, page)
			if apierrors.IsResourceExpired(err) { // the client has tried the token that the server offered instead
				return nil, phase.Final(err)
			}
			return pods, err
		})
		if err != nil {
			return err
		}
		for _, pod := range pods.Items {
			visit(pod)
		}
		if page.Continue = pods.Continue; page.Continue == "" {
			return nil
		}
	}
}
