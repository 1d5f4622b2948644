package kube

import (
	"context"
	"fmt"

	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// KubeletAccessBinding is kubeadm's KubeletAPIAdminClusterRoleBindingName.
const KubeletAccessBinding = "kubeadm:apiserver-kubelet-client"

// AllowKubeletAccess lets API servers call kubelets, as kubeadm's phase bootstrap-token does.
// Older releases, such as 1.35.4, have no binding: their client certificate is a cluster
// administrator's. An existing binding is kept.
func (c *Client) AllowKubeletAccess(ctx context.Context) error {
	_, err := c.RbacV1().ClusterRoleBindings().Create(ctx, &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: KubeletAccessBinding},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "system:kubelet-api-admin"},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: "kube-apiserver-kubelet-client"}},
	}, metav1.CreateOptions{})
	if err != nil && !apierrors.IsAlreadyExists(err) {
		return fmt.Errorf("ClusterRoleBinding %s: %w", KubeletAccessBinding, err)
	}
	return nil
}
