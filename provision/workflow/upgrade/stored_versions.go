package upgrade

import (
	"context"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/ha-install/ha-install/provision/backup"
	"github.com/ha-install/ha-install/provision/backup/stored"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
)

// storedVersionsStay refuses a release that cannot decode objects which etcd holds.
func (u *clusterUpgrade) storedVersionsStay() phase.Check {
	return phase.Check{Name: "the versions of the stored objects", Run: func(ctx context.Context) error {
		to, running := u.last().Cluster.Spec.Kubernetes.Version, 0
		for _, n := range u.nodes { // the newest, so that an interrupted upgrade can finish
			running = max(running, minorNumber(n.manifests["kube-apiserver"]), minorNumber(n.emulator))
		}
		prefix := backup.PrefixOf(u.Cluster.Spec.Kubeadm.ExtraArgs("apiServer"))
		return refuseDropped(ctx, u.Etcd, prefix, stored.DroppedBetween(running, minorNumber(to)))
	}}
}

// minorNumber returns 0 for what is not a release.
func minorNumber(release string) int {
	v, err := version.ParseGeneric(release)
	if err != nil {
		return 0
	}
	return int(v.Minor())
}

func refuseDropped(ctx context.Context, db stored.Etcd, prefix string, dropped []stored.Dropped) error {
	return phase.Join(parallel.Map(dropped, func(d stored.Dropped) error {
		keys, hidden, err := d.Find(ctx, db, prefix)
		if hidden {
			phase.Tell(ctx, fmt.Sprintf("warning: %s are encrypted at rest, so it is not known whether one is stored as %s, which 1.%d cannot read",
				d.Resource, d.APIVersion, d.Minor))
		}
		if err != nil || len(keys) == 0 {
			return err
		}
		const shown = 5
		rewrite := advice.New("kubectl get %s --all-namespaces -o json | kubectl replace -f -", d.Resource)
		return &failure.ConflictError{
			What: fmt.Sprintf("etcd holds %d of the %s as %s, which Kubernetes 1.%d cannot read", len(keys), d.Resource, d.APIVersion, d.Minor),
			Why:  "one such object fails every list of its kind, and can keep the API server from becoming ready: " + strings.Join(keys[:min(len(keys), shown)], ", "),
			Run: rewrite.String() + ", which stores them in a newer version if the cluster has one. Otherwise export and delete them. " +
				"If the cluster no longer serves them, delete those keys with etcdctl",
		}
	})...)
}
