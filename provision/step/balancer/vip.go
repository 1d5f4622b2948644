package balancer

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
)

// SplitVIPMessage describes the problem when several hosts hold the VIP.
func SplitVIPMessage(holders []string) string {
	return strings.Join(holders, " and ") + " hold the VIP at once, because their keepalived instances cannot reach each other: let IP protocol 112 (VRRP) pass between them"
}

// OneVIPHolder checks that exactly one host holds the VIP, or that of a former endpoint.
func OneVIPHolder(k *node.Kit) phase.Check {
	vip := k.Cluster.Spec.LoadBalancer.VIP
	return phase.Check{Name: "one host to hold " + vip, Run: func(ctx context.Context) error {
		hosts := k.Connected(append(k.Cluster.Balancers(), node.RetiringBalancers(k.Cluster, k.Facts)...))
		held, err := session.Gather(ctx, k.Session, hosts, func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) {
			return node.HoldsVIP(ctx, k.Cluster, h)
		})
		if err != nil {
			return err
		}
		holders := slices.DeleteFunc(inventory.HostNames(hosts), func(name string) bool { return !held[name] })
		switch len(holders) {
		case 0:
			return errors.New("no host holds it")
		case 1:
			return nil
		}
		return errors.New(SplitVIPMessage(holders))
	}}
}
