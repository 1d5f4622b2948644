package restore

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/etcddata"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// SnapshotFillsQuota reports whether an etcd restored from the snapshot would reject writes: it
// has an alarm, or is so large that the first write raises one.
func SnapshotFillsQuota(c *inventory.Cluster, source etcddata.Source) (bool, error) {
	quota, err := kubeadm.EtcdQuota(c)
	if err != nil {
		return false, err
	}
	if quota > 0 && !etcddata.BelowQuota(quorum.Status{DBSize: source.Size, DBQuota: quota}) {
		return true, nil
	}
	return backup.HasNoSpaceAlarm(source.File)
}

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
		h, err := r.Host(seed.Name)
		if err != nil {
			return false, err
		}
		there, err := h.Stat(ctx, layout.MasterCredentials...)
		return len(there) == len(layout.MasterCredentials), err
	}
	return []phase.Stage{
		phase.One(prepare),
		phase.One(alone.StartEtcd(seed)),
		phase.One(alone.ReclaimSpace()),
		phase.One(alone.VerifyWrites()),
	}
}
