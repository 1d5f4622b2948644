package netpolicy

import (
	"context"
	"embed"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/kube"
)

//go:embed *.sh
var scripts embed.FS

const stopTimeout = 2 * time.Minute

// FlushCommand removes the firewall's chains from a host, in one transaction.
// kube-router leaves them when it stops, and they would go on denying.
func FlushCommand() []string {
	return []string{"sh", "-c", flushScript, "ha-install-flush-policies"}
}

var flushScript = shell.Script(scripts, "netpolicy/flush.sh", nil)

// Installed says whether any part of the firewall may be there. Its
// ServiceAccount is created first and deleted last.
func Installed(ctx context.Context, c *kube.Client) (bool, error) {
	_, err := c.CoreV1().ServiceAccounts(metav1.NamespaceSystem).Get(ctx, Name, metav1.GetOptions{})
	return err == nil, ignoreNotFound(err)
}

// Uninstall stops the firewall on the nodes, calls flush, and deletes the rest.
// flush runs FlushCommand on those nodes.
func Uninstall(ctx context.Context, c *kube.Client, nodes []string, flush func(context.Context) error) error {
	if err := ignoreNotFound(c.AppsV1().DaemonSets(metav1.NamespaceSystem).Delete(ctx, Name, metav1.DeleteOptions{})); err != nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if err := phase.Wait(waiting, stopped(c, nodes)); err != nil {
		return err
	}
	if err := flush(ctx); err != nil {
		return err
	}
	for _, remove := range []func(context.Context, string, metav1.DeleteOptions) error{
		c.RbacV1().ClusterRoleBindings().Delete, c.RbacV1().ClusterRoles().Delete, c.CoreV1().ServiceAccounts(metav1.NamespaceSystem).Delete,
	} {
		if err := ignoreNotFound(remove(ctx, Name, metav1.DeleteOptions{})); err != nil {
			return err
		}
	}
	return nil
}

func stopped(c *kube.Client, nodes []string) phase.Check {
	return phase.Check{Name: Name + " to stop", Run: func(ctx context.Context) error {
		pods, err := c.CoreV1().Pods(metav1.NamespaceSystem).List(ctx, metav1.ListOptions{LabelSelector: labels.FormatLabels(Labels())})
		if err != nil {
			return err
		}
		for _, p := range pods.Items {
			if slices.Contains(nodes, p.Spec.NodeName) {
				return fmt.Errorf("it still runs on %s", p.Spec.NodeName)
			}
		}
		return nil
	}}
}

func ignoreNotFound(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

// FlushCommandFor is FlushCommand for all address families of a cluster.
func FlushCommandFor(n inventory.Network) []string {
	if n.HasIPv6() {
		return append(FlushCommand(), "ip6tables", "ip6tables-nft")
	}
	return FlushCommand()
}
