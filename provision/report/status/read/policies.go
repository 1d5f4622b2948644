package read

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/kube/netpolicy"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// unenforcedPolicies asks nothing of a cluster whose firewall runs. Other checks report an API that does not answer.
func (a apiState) unenforcedPolicies(ctx context.Context, cni inventory.CNI) *facts.Cause {
	if len(a.firewalls) > 0 || cni.Plugin != inventory.CNIFlannel || cni.NetworkPolicy == inventory.NetworkPolicyIgnore {
		return nil
	}
	policies, err := a.client.NetworkingV1().NetworkPolicies(metav1.NamespaceAll).List(ctx, metav1.ListOptions{Limit: 1})
	if err != nil || len(policies.Items) == 0 {
		return nil
	}
	if installed, err := netpolicy.Installed(ctx, a.client); err != nil || installed { // its pods have yet to start
		return nil
	}
	cause := facts.Cause{Kind: "policies-unenforced", Text: "the cluster has NetworkPolicies, but nothing enforces them"}
	return new(cause.ShownBy(advice.New("kubectl get networkpolicies --all-namespaces"),
		"Review them. Then set spec.network.cni.networkPolicy to enforce or ignore, and apply the inventory."))
}
