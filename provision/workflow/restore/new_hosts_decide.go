package restore

import (
	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/step/etcddata"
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
