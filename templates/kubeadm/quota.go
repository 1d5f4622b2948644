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
