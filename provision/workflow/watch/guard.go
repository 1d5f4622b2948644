package watch

import (
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/staticpod"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates/timing"
)

// Guard is what is left of the watcher on a master without alerts: it asks only etcd, and keeps the fence. It runs until
// ctx ends, and calls alive after each round. o needs no Config.
func Guard(ctx context.Context, o Options, alive func()) {
	g := &observer{Options: o}
	defer g.closeEtcd()
	defer g.openFence(ctx)
	for {
		g.guard(ctx)
		alive()
		if timing.Sleep(ctx, Period) != nil {
			return
		}
	}
}

func (o *observer) guard(ctx context.Context) {
	asking, cancel := context.WithTimeout(ctx, lookBudget)
	defer cancel()
	if time.Since(o.ownAt) >= minutely && o.findSelf(asking) {
		o.ownAt = time.Now()
		o.readInventory(asking)
	}
	if o.members == nil || len(o.cluster.ControlPlanes()) < 3 { // no majority could outvote it
		return
	}
	v := o.members.Probe(asking, etcd.Options{ReadOnly: true})
	if !v.Proven {
		o.members.Forget(o.Config.Host) // an operation may have replaced the certificates
	}
	if o.fence.closed || len(v.Outvoted()) > 0 {
		holder, _ := o.Master.Holder(asking) // an operation that cannot be seen holds nothing up
		o.locked = holder != nil
	}
	if ctx.Err() == nil {
		o.keepFence(ctx, v)
	}
}

// findSelf looks this master up in the last applied inventory, by its API server's address.
func (o *observer) findSelf(ctx context.Context) bool {
	manifest, _ := o.Master.ReadFile(ctx, layout.APIServerManifest) // without it, no address is found
	address := staticpod.ParseManifest(manifest).Flags()["advertise-address"]
	record, _ := state.AppliedRecord.Read(ctx, o.Master) // the first apply writes it last
	if record == nil {
		return false
	}
	c, err := record.Inventory.Cluster()
	if err != nil {
		return false
	}
	masters := c.ControlPlanes()
	i := slices.IndexFunc(masters, func(ih inventory.Host) bool { return ih.IP().String() == address })
	if i >= 0 {
		o.Config.Cluster, o.Config.Host, o.Config.Address = c.Metadata.Name, masters[i].Name, address
	}
	return i >= 0
}
