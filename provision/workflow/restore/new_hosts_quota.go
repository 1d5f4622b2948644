package restore

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/step/node"
)

// freeSpaceStages starts the first member alone and frees space in it, as an in-place
// restore does, before kubeadm init writes to it. kubeadm adopts a running etcd.
func (r *newHostsRestore) freeSpaceStages() []phase.Stage {
	if !r.atQuota {
		return nil
	}
	seed := r.seed()
	here := r.Only(func(ih inventory.Host) bool { return ih.Name == seed.Name })
	alone := &etcddata.Rebuild{Kit: &node.Kit{Session: here}, Seen: r.Seen, Note: r.Note}
	prepare := controlplane.Prepare(r.Kit, seed)
	prepare.Done = func(ctx context.Context) (bool, error) { // restored data does not mean that the host is prepared
		there, err := r.On(seed.Name).Stat(ctx, layout.MasterCredentials...)
		return len(there) == len(layout.MasterCredentials), err
	}
	return []phase.Stage{
		phase.One(prepare),
		phase.One(alone.StartEtcd(seed)),
		phase.One(alone.ReclaimSpace()),
		phase.One(alone.VerifyWrites()),
	}
}
