package node

import (
	"context"
	"maps"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/kubeadm"
)

// chooseDefaults gives a cluster that does not exist yet all defaults, and the quota of its smallest master.
func (k *Kit) chooseDefaults(ctx context.Context) error {
	if k.Established || k.Cluster.KnowsDefaults() || k.Cluster.IsAdopted() {
		return nil
	}
	quotas, err := session.Gather(ctx, k.Session, k.Cluster.ControlPlanes(), quotaOf)
	if err != nil || len(quotas) == 0 {
		return err
	}
	chosen := k.Cluster.Defaults()
	chosen.EtcdQuota = slices.Min(slices.Collect(maps.Values(quotas)))
	k.Cluster.AddDefaults(chosen)
	return nil
}

// quotaOf goes by the size of the disk. Its free space would give another answer to each run.
func quotaOf(ctx context.Context, _ inventory.Host, h host.Host) (int64, error) {
	facts, err := hostfacts.Read(ctx, h, hostfacts.Question{EtcdDir: templates.EtcdDataDir})
	var etcd, images hostfacts.Disk // preflight refuses a host whose df lacks one
	for _, disk := range facts.Disks {
		switch disk.Path {
		case templates.EtcdDataDir:
			etcd = disk
		case "/var/lib/containerd":
			images = disk
		}
	}
	return kubeadm.QuotaFor(facts.MemoryMB<<20, etcd.SizeMB<<20, etcd.Mount == images.Mount || etcd.Mount == "/"), err
}
