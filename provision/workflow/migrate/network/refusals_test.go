package network

import (
	"fmt"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/test/helper/clusters"
)

func TestNoPolicyLosesOrGainsItsEffectUnasked(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		enforced, suspend bool
		wanted            inventory.NetworkPolicy
		want              string
	}{
		{true, false, "", "--suspend-policies"},
		{true, false, inventory.NetworkPolicyEnforce, "--suspend-policies"},
		{true, true, "", "<nil>"},
		{true, false, inventory.NetworkPolicyIgnore, "<nil>"},
		{false, true, "", "Cilium would begin to enforce them"},
		{false, false, inventory.NetworkPolicyEnforce, "<nil>"},
	} {
		if got := fmt.Sprint(refusePolicies(1, row.enforced, row.wanted, row.suspend)); !strings.Contains(got, row.want) {
			t.Errorf("%+v: %s", row, got)
		}
	}
}

func TestPoliciesThatCiliumReadsDifferently(t *testing.T) {
	t.Parallel()
	c := clusters.Prod()
	for cidr, named := range map[string]bool{"0.0.0.0/0": true, c.Spec.Network.PodCIDR: true, c.Nodes()[0].InternalAddress + "/32": true, "203.0.113.0/24": false} {
		peers := []networkingv1.NetworkPolicyPeer{{}, {IPBlock: &networkingv1.IPBlock{CIDR: cidr}}}
		got := byAddress([]networkingv1.NetworkPolicy{
			{Spec: networkingv1.NetworkPolicySpec{Ingress: []networkingv1.NetworkPolicyIngressRule{{From: peers}}}},
			{Spec: networkingv1.NetworkPolicySpec{Egress: []networkingv1.NetworkPolicyEgressRule{{To: peers}}}},
		}, c)
		if len(got) != map[bool]int{true: 2}[named] {
			t.Errorf("%s: %d policies are named", cidr, len(got))
		}
	}
}
