package preflight

import (
	"context"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/firewall"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// checkFirewall prints the rules that an active firewall lacks. It cannot refuse: rules of another
// shape may allow the same.
func checkFirewall(ctx context.Context, s checkedHost, h host.Reader) []verdict {
	if len(s.facts.Firewalls) == 0 {
		return ok("none of firewalld, ufw and nftables is active")
	}
	ctx, cancel := timing.WithTimeout(ctx, factsTimeout, timing.SurveyTrips)
	defer cancel()
	active := strings.Join(s.facts.Firewalls, ", ") + " is active"
	switch missing, err := firewall.Missing(ctx, s.cluster, s.host, h); {
	case err != nil:
		return warn(active+": "+brief(err), "readable rules", "check the firewall on the host")
	case missing.Empty():
		return ok("%s, and lets the cluster pass", active)
	case s.cluster.Spec.Firewall == inventory.FirewallManage:
		return ok("%s; apply adds the cluster's rules", active)
	default:
		return warn(active+", without the cluster's rules", "the cluster's ports open, and the pod network trusted",
			"set spec.firewall: manage, or "+missing.ByHand())
	}
}

// opensLater reports whether apply is going to open a host's firewall. Until then, silence proves nothing.
func opensLater(all []checkedHost, name string) bool {
	return slices.ContainsFunc(all, func(s checkedHost) bool {
		return s.host.Name == name && len(s.facts.Firewalls) > 0 && s.cluster.Spec.Firewall == inventory.FirewallManage
	})
}
