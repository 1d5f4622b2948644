package restore

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/workflow/restore/rollback"
)

// compareObjects says for a plan what returns, changes and goes. A restore goes on without the answer.
// It returns nil if the backup is restored already.
func (r *InPlace) compareObjects(ctx context.Context) *session.ObjectChanges {
	var why string
	switch {
	case r.restored != nil:
		return nil
	case r.Resumed:
		why = "the interrupted run may have replaced the data"
	case !r.etcdBefore.State.HasQuorum():
		why = "etcd has no quorum"
	case r.nodesUnknown && !r.PlanOnly:
		why = "no API server answers, and the restore does not wait for a comparison; --plan makes one"
	default:
		changes, err := r.compareWithEtcd(ctx)
		if err == nil {
			return &changes
		}
		why, _, _ = strings.Cut(err.Error(), "\n")
	}
	return &session.ObjectChanges{NotCompared: why}
}

func (r *InPlace) compareWithEtcd(ctx context.Context) (none session.ObjectChanges, _ error) {
	first, err := storageOf(ctx, r.Cluster, r.On(r.Cluster.ControlPlanes()[0].Name))
	if err != nil {
		return none, err
	}
	then, err := r.Source.Revisions(ctx, r.Session)
	if err != nil {
		return none, err
	}
	now, err := r.Etcd.Revisions(ctx, first.prefix+"/", slices.Sorted(maps.Keys(then)))
	if err != nil {
		return none, err
	}
	_, history := etcddata.NewestRevision(r.etcdBefore)
	return rollback.Compare(first.prefix, then, now, history != r.Source.Manifest.ClusterID), nil
}
