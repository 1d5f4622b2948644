package members

import (
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/snapshot"
)

// RemoveOptions selects the host to remove and the acceptable disruption.
type RemoveOptions struct {
	Host string // must still be in the inventory
	// DrainTimeout bounds pod eviction; 0 means cordon.DefaultDrainTimeout.
	DrainTimeout time.Duration
	// DeleteUnmanaged allows deleting pods that no controller will recreate.
	DeleteUnmanaged bool
	// Workloads says how long the host stays for the workloads that its drain evicted.
	Workloads cordon.Patience
	// Force accepts a cluster that tolerates no master failure afterwards.
	Force bool
	// Backup says where to save the snapshot taken first. Removing a worker takes none.
	Backup snapshot.Options
	// KeepSecrets leaves keys, data and logs on the host.
	KeepSecrets bool
}

// removal is one run of `ha-install remove`. It works with two views of the
// cluster, on the same connections and under the same lock: one with the host
// and one without.
type removal struct {
	current *node.Kit // all hosts, with the leaving one
	RemoveOptions
	leaving   inventory.Host
	remaining *node.Kit // the remaining hosts
	drainer   *cordon.Drainer
	member    quorum.Member // the host's; ID 0 when it has none
	node      bool          // its Node is in the API
	drains    bool          // that Node has a kubelet that can end its pods
	owned     bool          // it has this cluster's ownership marker, so we may clean it
	released  bool          // an earlier run has removed it, and it has not become a node since
}
