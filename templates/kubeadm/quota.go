package kubeadm

import (
	"fmt"
	"strconv"
	"time"

	"github.com/ha-install/ha-install/inventory"
)

// defaultQuota is etcd's own, in bytes.
const defaultQuota = 2 << 30

// EtcdQuota is the quota-backend-bytes that etcd is started with.
func EtcdQuota(c *inventory.Cluster) (int64, error) {
	return etcdNumber(c, "quota-backend-bytes", defaultQuota)
}

// EtcdDefaultElection is etcd's own election timeout.
const EtcdDefaultElection = time.Second

// EtcdElectionTimeout is the election-timeout that etcd is started with.
func EtcdElectionTimeout(c *inventory.Cluster) (time.Duration, error) {
	ms, err := etcdNumber(c, "election-timeout", EtcdDefaultElection.Milliseconds())
	return time.Duration(ms) * time.Millisecond, err
}

func etcdNumber(c *inventory.Cluster, flag string, otherwise int64) (int64, error) {
	doc, err := clusterConfiguration(c, Init{})
	if err != nil {
		return 0, err
	}
	etcd, _ := doc["etcd"].(map[string]any)
	local, _ := etcd["local"].(map[string]any)
	args, _ := local["extraArgs"].([]any)
	for _, arg := range args {
		a, _ := arg.(map[string]any)
		if a["name"] != flag {
			continue
		}
		n, err := strconv.ParseInt(fmt.Sprint(a["value"]), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("spec.kubeadm.clusterConfiguration: %s of etcd: %w", flag, err)
		}
		return n, nil
	}
	return otherwise, nil
}

// The bounds of the quota that ha-install chooses. etcd recommends no more than the upper one.
const (
	leastQuota = 1 << 30
	mostQuota  = 8 << 30
)

// What a master's disk holds beside etcd's data: the system with its images, and eleven audit logs of 100 MiB.
const (
	systemSpace   = 4 << 30
	auditLogSpace = 1100 << 20
)

// QuotaFor returns the quota for a master with that much memory, and that large a disk for etcd, in bytes. The
// disk must hold the database four times: itself, its defragmented copy, a backup, and the data of a restore. The
// database must also fit into memory, of which the kernel keeps up to a quarter from MemTotal.
func QuotaFor(memory, disk int64, sharesDisk bool) int64 {
	if sharesDisk {
		disk -= systemSpace + auditLogSpace
	}
	quota := int64(mostQuota)
	for quota > leastQuota && (4*quota > disk || quota*3/4 > memory) {
		quota /= 2
	}
	return quota
}
