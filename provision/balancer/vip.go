package balancer

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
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
		held := make([]bool, len(hosts))
		err := k.Each(ctx, hosts, func(ctx context.Context, ih inventory.Host, h host.Host) (err error) {
			held[slices.IndexFunc(hosts, func(o inventory.Host) bool { return o.Name == ih.Name })], err = node.HoldsVIP(ctx, k.Cluster, h)
			return err
		})
		if err != nil {
			return err
		}
		var holders []string
		for i, h := range hosts {
			if held[i] {
				holders = append(holders, h.Name)
			}
		}
		switch len(holders) {
		case 0:
			return errors.New("no host holds it")
		case 1:
			return nil
		}
		return errors.New(SplitVIPMessage(holders))
	}}
}
