package provision

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// leavesNoRoom reports whether an etcd restored from the snapshot would reject writes: it
// has an alarm, or is so large that the first write raises one.
func leavesNoRoom(c *inventory.Cluster, source restoreSource) (bool, error) {
	quota, err := kubeadm.EtcdQuota(c)
	if err != nil {
		return false, err
	}
	if quota > 0 && !hasRoom(etcd.Status{DBSize: source.size, DBQuota: quota}) {
		return true, nil
	}
	return backup.Full(source.file)
}

// roomy starts the first member alone and frees space in it, as an in-place restore does,
// before kubeadm init writes to it. kubeadm adopts a running etcd.
func (r *rehousing) roomy() []phase.Stage {
	if !r.cramped {
		return nil
	}
	seed := r.seed()
	here := r.withOnly(func(ih inventory.Host) bool { return ih.Name == seed.Name })
	alone := &rebuild{apply: &apply{Site: here}, seen: r.seen, note: r.note}
	prepare := r.prepare(seed)
	prepare.Done = func(ctx context.Context) (bool, error) { // restored data does not mean that the host is prepared
		h, err := r.host(seed.Name)
		if err != nil {
			return false, err
		}
		there, err := h.Stat(ctx, prepared...)
		return len(there) == len(prepared), err
	}
	return []phase.Stage{phase.One(prepare), phase.One(alone.startEtcd(seed)), phase.One(alone.room()), phase.One(alone.writes())}
}
