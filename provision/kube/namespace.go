package kube

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/ha-install/ha-install/templates/timing"
)

// TempNamespaceLabel marks a run's temporary namespaces. Its value is their purpose.
const TempNamespaceLabel = "ha-install.io/passing"

// deleteTimeout is how long the API may take to accept the deletion.
const deleteTimeout = 20 * time.Second

// CreateTempNamespace creates a temporary namespace. Its name is purpose plus a random
// suffix, because an earlier one may stay Terminating for long. It deletes leftovers of
// killed runs without waiting. It returns the name even on error if the namespace may
// exist.
func (c *Client) CreateTempNamespace(ctx context.Context, purpose string) (name string, err error) {
	all, err := c.CoreV1().Namespaces().List(ctx, metav1.ListOptions{})
	if err != nil {
		return "", err
	}
	name = purpose + "-" + rand.String(5)
	for _, n := range all.Items {
		// Older versions used the bare name and no label.
		if (n.Name == purpose || n.Labels[TempNamespaceLabel] == purpose) && n.DeletionTimestamp == nil && c.hasNoClaims(ctx, n.Name) {
			_ = c.CoreV1().Namespaces().Delete(ctx, n.Name, metav1.DeleteOptions{}) // the next run tries again
		}
	}
	_, err = c.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{
		ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{TempNamespaceLabel: purpose}},
	}, metav1.CreateOptions{})
	if err != nil {
		return name, err
	}
	// Pods are rejected without it, and a controller manager that is taking over adds it only later.
	_, err = c.CoreV1().ServiceAccounts(name).Create(ctx, &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default"}}, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) {
		err = nil
	}
	return name, err
}

// hasNoClaims reports whether a namespace is known to be without claims. Ours never have any, so
// somebody else uses one that does.
func (c *Client) hasNoClaims(ctx context.Context, namespace string) bool {
	claims, err := c.CoreV1().PersistentVolumeClaims(namespace).List(ctx, metav1.ListOptions{Limit: 1})
	return err == nil && len(claims.Items) == 0
}

// DeleteTempNamespace deletes a temporary namespace, even after ctx has ended; "" does nothing.
// If the namespace outlasts soon, it calls tell. That is not an error: no namespace
// finishes terminating while an aggregated API service is down.
func (c *Client) DeleteTempNamespace(ctx context.Context, name string, soon time.Duration, tell func(string)) error {
	if name == "" {
		return nil
	}
	ctx, cancel := timing.WithTimeout(context.WithoutCancel(ctx), deleteTimeout+soon, timing.ReadTrips)
	defer cancel()
	if err := c.deleteNamespace(ctx, name); err != nil {
		return fmt.Errorf("removing namespace %s: %w\n  run: kubectl delete namespace %s", name, err, name)
	}
	waiting, cancel := context.WithTimeout(ctx, soon)
	defer cancel()
	for {
		n, err := c.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			return nil
		}
		if timing.Sleep(waiting, probePoll) != nil {
			tell("namespace " + name + " was deleted, and is still terminating" + terminatingReasons(n))
			return nil
		}
	}
}

func (c *Client) deleteNamespace(ctx context.Context, name string) error {
	ctx, cancel := timing.WithTimeout(ctx, deleteTimeout, timing.RequestTrips)
	defer cancel()
	var last error
	err := wait.PollUntilContextCancel(ctx, probePoll, true, func(ctx context.Context) (bool, error) {
		err := c.CoreV1().Namespaces().Delete(ctx, name, metav1.DeleteOptions{})
		if err == nil || apierrors.IsNotFound(err) {
			return true, nil
		}
		last = err
		return false, nil
	})
	if err != nil && last != nil {
		return last
	}
	return err
}

// terminatingReasons returns the conditions that keep a namespace Terminating.
func terminatingReasons(n *corev1.Namespace) string {
	why := ""
	if n == nil {
		return why
	}
	for _, condition := range n.Status.Conditions {
		if condition.Status == corev1.ConditionTrue {
			why += "\n  " + condition.Message
		}
	}
	return why
}

const probePoll = 500 * time.Millisecond
