package kube

import (
	"context"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
)

// releaseStorage takes a Node out of the owners of volumes and claims. Provisioners of local volumes make it
// their owner, and the garbage collector would delete them with it, although the disk still has the data.
func (c *Client) releaseStorage(ctx context.Context, node string) error {
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		volumes, err := c.CoreV1().PersistentVolumes().List(ctx, metav1.ListOptions{})
		for i := 0; err == nil && i < len(volumes.Items); i++ {
			if v := &volumes.Items[i]; disown(v, node) {
				_, err = c.CoreV1().PersistentVolumes().Update(ctx, v, metav1.UpdateOptions{})
			}
		}
		if err != nil {
			return err
		}
		claims, err := c.CoreV1().PersistentVolumeClaims(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
		for i := 0; err == nil && i < len(claims.Items); i++ {
			if claim := &claims.Items[i]; disown(claim, node) {
				_, err = c.CoreV1().PersistentVolumeClaims(claim.Namespace).Update(ctx, claim, metav1.UpdateOptions{})
			}
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("keeping the volumes and claims that Node %s owns: %w", node, err)
	}
	return nil
}

// disown removes a Node from an object's owners, and reports whether it was one.
func disown(o metav1.Object, node string) bool {
	had := len(o.GetOwnerReferences())
	o.SetOwnerReferences(slices.DeleteFunc(o.GetOwnerReferences(), func(owner metav1.OwnerReference) bool {
		return owner.APIVersion == "v1" && owner.Kind == "Node" && owner.Name == node
	}))
	return len(o.GetOwnerReferences()) < had
}
