package kube

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/retry"
)

const (
	trialNamespace = "ha-install-trial"
	trialName      = "trial"
	trialBudget    = 3 * time.Minute
)

// TryControllers checks that the controllers and the scheduler work. It creates a
// Deployment in a temporary namespace, scales it from one pod to two, and deletes it. Pods
// run only on the named nodes, because the API may still list dead ones. Without an image
// they only have to be scheduled. With one, which must serve HTTP on port 8080, they must
// become ready. A leftover namespace goes to tell and is not an error.
func (c *Client) TryControllers(ctx context.Context, image string, nodes []string, say, tell func(string)) error {
	ctx, cancel := context.WithTimeout(ctx, trialBudget)
	defer cancel()
	namespace, err := c.CreateTempNamespace(ctx, trialNamespace)
	defer func() {
		if left := c.DeleteTempNamespace(ctx, namespace, 0, tell); left != nil {
			tell(left.Error())
		}
	}()
	if err != nil {
		return err
	}
	w := Workload{Namespace: namespace, Name: trialName, Image: image, On: nodes}
	ready := image != ""
	if !ready {
		w.Image = "registry.k8s.io/pause:3.10"
	}
	for replicas := range int32(2) {
		say(fmt.Sprintf("a Deployment of %d", replicas+1))
		if replicas == 0 {
			err = c.Deploy(ctx, w)
		} else {
			err = c.scale(ctx, w, replicas+1)
		}
		if err != nil {
			return err
		}
		if err := c.awaitPods(ctx, w, int(replicas+1), ready); err != nil {
			return err
		}
	}
	return c.DeleteWorkloads(ctx, namespace, trialName)
}

func (c *Client) scale(ctx context.Context, w Workload, replicas int32) error {
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		d, err := c.AppsV1().Deployments(w.Namespace).Get(ctx, w.Name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		d.Spec.Replicas = &replicas
		_, err = c.AppsV1().Deployments(w.Namespace).Update(ctx, d, metav1.UpdateOptions{FieldManager: fieldManager})
		return err
	})
}

// awaitPods waits until want pods of a workload are scheduled or, with ready, are ready.
func (c *Client) awaitPods(ctx context.Context, w Workload, want int, ready bool) error {
	seen, then := "nothing", ""
	err := wait.PollUntilContextCancel(ctx, probePoll, true, func(ctx context.Context) (bool, error) {
		list, err := c.CoreV1().Pods(w.Namespace).List(ctx, metav1.ListOptions{LabelSelector: "app=" + w.Name})
		if err != nil {
			then = "; then: " + err.Error()
			return false, nil
		}
		good := 0
		for _, p := range list.Items {
			if p.DeletionTimestamp == nil && placed(&p, ready) {
				good++
			}
		}
		seen, then = fmt.Sprintf("%d pods, %d of them good", len(list.Items), good), ""
		return good == want, nil
	})
	if err != nil {
		return fmt.Errorf("a Deployment of %d: %w; last seen: %s%s", want, err, seen, then)
	}
	return nil
}

func placed(p *corev1.Pod, ready bool) bool {
	if ready {
		return podState(p) == podReady
	}
	return p.Spec.NodeName != ""
}
