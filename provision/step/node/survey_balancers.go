package node

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
)

var routerIDLine = regexp.MustCompile(`(?m)^\s*virtual_router_id (\d+)$`)

// parseRouterID returns the virtual router ID in a keepalived configuration, or 0.
func parseRouterID(config []byte) int {
	m := routerIDLine.FindSubmatch(config)
	if m == nil {
		return 0
	}
	id, err := strconv.Atoi(string(m[1]))
	if err != nil {
		return 0
	}
	return id
}

// KeepalivedHosts returns this cluster's hosts that have keepalived configured. The first
// should keep the VIP: a current holder, preferably one with the inventory's router ID.
func KeepalivedHosts(c *inventory.Cluster, facts map[string]HostFacts) []inventory.Host {
	all := slices.DeleteFunc(slices.Clone(c.Spec.Hosts), func(h inventory.Host) bool {
		f := facts[h.Name]
		return !f.Balances || f.Marker.Cluster != c.Metadata.Name
	})
	rank := func(h inventory.Host) int {
		switch f := facts[h.Name]; {
		case !f.HoldsVIP:
			return 2
		case f.RouterID != c.Spec.LoadBalancer.VirtualRouterID:
			return 1
		}
		return 0
	}
	slices.SortStableFunc(all, func(a, b inventory.Host) int { return cmp.Compare(rank(a), rank(b)) })
	return all
}

// WithStaleRouterID returns the hosts whose router ID differs from the inventory's, or that still
// advertise the VIP of a former endpoint. keepalived rejects both kinds of adverts.
func WithStaleRouterID(c *inventory.Cluster, facts map[string]HostFacts, hosts []inventory.Host) []inventory.Host {
	lb := c.Spec.LoadBalancer
	return slices.DeleteFunc(slices.Clone(hosts), func(h inventory.Host) bool {
		f := facts[h.Name]
		return lb.VIP == "" || f.RouterID == lb.VirtualRouterID && (c.Former() == nil || f.advertised == lb.VIP)
	})
}

// HoldsVIP reports whether a host has the VIP, or that of a former endpoint.
func HoldsVIP(ctx context.Context, c *inventory.Cluster, h host.Reader) (bool, error) {
	held, err := system.HoldsAddress(ctx, h, c.Spec.LoadBalancer.VIP)
	if former := c.Former(); err == nil && !held && former != nil && former.Spec.LoadBalancer.VIP != "" {
		return system.HoldsAddress(ctx, h, former.Spec.LoadBalancer.VIP)
	}
	return held, err
}

// RetiringBalancers returns the hosts that run a balancer but no longer should, the VIP
// holder last.
func RetiringBalancers(c *inventory.Cluster, facts map[string]HostFacts) []inventory.Host {
	var left, holders []inventory.Host
	for _, h := range c.Spec.Hosts {
		switch f := facts[h.Name]; {
		case !f.Balances || f.Marker.Cluster != c.Metadata.Name || c.BalancingOn(h).Balances(h):
		case f.HoldsVIP:
			holders = append(holders, h)
		default:
			left = append(left, h)
		}
	}
	return append(left, holders...)
}

// checkBalancerChange rejects a balancer change that apply cannot make. apply must reach the
// current VIP holder, because no other host may take the VIP meanwhile.
func checkBalancerChange(c *inventory.Cluster, facts map[string]HostFacts, b StartingPoint) error {
	held := false // by one of the inventory's balancers
	for _, h := range c.Balancers() {
		held = held || facts[h.Name].Balances
	}
	left := RetiringBalancers(c, facts)
	refusal := &failure.ConflictError{What: fmt.Sprintf("the inventory wants spec.loadBalancer.mode %s, the cluster has another one", c.Spec.LoadBalancer.Mode)}
	switch {
	case (c.Spec.LoadBalancer.Mode == inventory.BalancerExternal || c.BalancesLocally()) && len(left) > 0:
		refusal.Why = fmt.Sprintf("%s run HAProxy and keepalived and would keep the endpoint's address", strings.Join(inventory.HostNames(left), ", "))
		refusal.Run = "ha-install migrate endpoint INVENTORY, which moves the cluster to the new endpoint; or set spec.loadBalancer back"
		return refusal
	case b.Established && c.Spec.LoadBalancer.Mode == inventory.BalancerMasters && !held && len(left) == 0 && c.Former() == nil:
		return gatekeeper.VIPElsewhere(c.Spec.LoadBalancer)
	}
	return nil
}
