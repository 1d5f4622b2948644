package reset

import (
	"context"
	"errors"
	"io/fs"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/kube/unlisted"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/templates"
)

// Options configures a reset.
type Options struct {
	// Backup says where to save the snapshot taken before the reset.
	Backup snapshot.Options
	// NoBackup skips that snapshot.
	NoBackup bool
	// KeepSecrets leaves keys, data and logs on the hosts.
	KeepSecrets bool
}

// clusterReset is one run of `ha-install reset`.
type clusterReset struct {
	*node.Kit
	Options
	seen map[string]resetFacts // only hosts with an ownership marker
	// backupPath is the path of the backup that this run took, or "".
	backupPath string
	unlisted   unlisted.Nodes // empty if no API server answered
	// backupSuffices is set once this machine is known to have all that the masters have moved aside.
	backupSuffices bool
}

// resetFacts is the state of a host before the reset.
type resetFacts struct {
	state.Marker
	manifest, data bool // of etcd
	balancer       bool // it has a file that only our balancers have
}

// probeHosts reads which cluster each host belongs to, and whether it has an etcd.
func (r *clusterReset) probeHosts(ctx context.Context) (err error) {
	r.seen, err = session.Gather(ctx, r.Session, r.Cluster.Spec.Hosts, func(ctx context.Context, _ inventory.Host, h host.Host) (f resetFacts, err error) {
		if f.Marker, err = state.ReadMarker(ctx, h); errors.Is(err, fs.ErrNotExist) {
			return f, nil
		} else if err != nil {
			return f, err
		}
		there, err := h.Stat(ctx, layout.EtcdManifest, layout.EtcdMemberDir, templates.HAProxyCAPath)
		_, f.manifest = there[layout.EtcdManifest]
		_, f.data = there[layout.EtcdMemberDir]
		_, f.balancer = there[templates.HAProxyCAPath]
		return f, err
	})
	return err
}

// owned returns the hosts that have this cluster's ownership marker.
func (r *clusterReset) owned(hosts []inventory.Host) []inventory.Host {
	return slices.DeleteFunc(slices.Clone(hosts), func(ih inventory.Host) bool { return !r.isOwned(ih) })
}

func (r *clusterReset) isOwned(ih inventory.Host) bool {
	return r.seen[ih.Name].Cluster == r.Cluster.Metadata.Name
}
