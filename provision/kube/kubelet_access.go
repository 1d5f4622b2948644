package kube

import (
	"context"
	"fmt"
	"net/http"

	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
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

// RedialKubelet makes the API server open a new connection to a node's kubelet, and so load a renewed client certificate.
// client-go then closes all its connections to kubelets, also the one that it is opening (transport.dynamicClientCert),
// so the answer means nothing. Only a request for an upgrade never takes a connection from the pool, and it needs HTTP/1.1.
func (c *Client) RedialKubelet(ctx context.Context, node string) error {
	config := rest.CopyConfig(c.config)
	config.NextProtos = []string{"http/1.1"}
	client, err := rest.HTTPClientFor(config)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Server+"/api/v1/nodes/"+node+"/proxy/healthz", http.NoBody)
	if err != nil {
		return err
	}
	request.Close = true
	request.Header.Set("Connection", "Upgrade")
	request.Header.Set("Upgrade", "SPDY/3.1")
	answer, err := client.Do(request)
	if err != nil {
		return err
	}
	return answer.Body.Close()
}
