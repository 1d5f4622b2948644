package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ha-install/ha-install/test/lab"
)

// localClients is the node through whose own balancer the clients write.
const localClients = "w-1"

// gaps unplugs etcd's leader behind a VIP, and then in three subnets with a balancer on each node.
func (b *bench) gaps(ctx context.Context, rounds int, w io.Writer) (err error) {
	defer func() {
		b.tunnel = nil
		cleaning := context.WithoutCancel(ctx)
		_, bare := b.bare(cleaning)
		err = errors.Join(err, bare, b.lab.StopRouter(cleaning), b.lab.WriteInventory(b.inventory(), lab.InventoryOptions{Failover: b.speed}))
	}()
	_, _ = fmt.Fprintln(w, "\n| etcd's leader is unplugged | least | median | most | runs |\n|---|---:|---:|---:|---:|")
	for _, mode := range []string{"dedicated", "local"} {
		var found, fresh, lasting []float64
		all, err := b.failoversIn(ctx, mode, rounds)
		if err != nil {
			return fmt.Errorf("mode %s: %w", mode, err)
		}
		for _, f := range all {
			if f.lost() > 0 {
				return fmt.Errorf("mode %s: %d acknowledged writes were lost when %s was unplugged", mode, f.lost(), f.master)
			}
			found, fresh, lasting = append(found, f.found.Seconds()), append(fresh, f.fresh.LongestGap.Seconds()), append(lasting, f.lasting.LongestGap.Seconds())
		}
		row(w, "Mode `"+mode+"`: it leaves the balancer after", "%.1f s", found)
		row(w, "Mode `"+mode+"`: longest gap, new connections", "%.1f s", fresh)
		row(w, "Mode `"+mode+"`: longest gap, a client that was connected to it", "%.1f s", lasting)
	}
	return nil
}

func (b *bench) failoversIn(ctx context.Context, mode string, rounds int) (all []failover, err error) {
	if _, err := b.bare(ctx); err != nil {
		return nil, err
	}
	o := lab.InventoryOptions{Failover: b.speed}
	if o.Routed = mode == "local"; o.Routed {
		o.Hosts = append(named(b.lab, "control-plane"), localClients)
		if err := errors.Join(b.lab.StartRouter(ctx), b.lab.Route(ctx, o.Hosts...)); err != nil {
			return nil, err
		}
		if b.tunnel, err = b.lab.Tunnel(localClients); err != nil {
			return nil, err
		}
		defer func() { _ = b.tunnel.Close() }()
	}
	if err := b.lab.WriteInventory(b.inventory(), o); err != nil {
		return nil, err
	}
	if _, err := b.apply(ctx, "gaps-"+mode); err != nil {
		return nil, err
	}
	for i := range rounds {
		f, err := b.failover(ctx, fmt.Sprintf("failover-%s-%d", mode, i+1))
		if err != nil {
			return nil, err
		}
		say("mode %s: %s left after %s; no write for %s, of its long-lived client %s", mode, f.master, seconds(f.found), seconds(f.fresh.LongestGap), seconds(f.lasting.LongestGap))
		all = append(all, f)
	}
	return all, nil
}
