package restore

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/unlisted"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/templates/timing"
)

// unlistedLimit is short, because the API may be what the restore has to bring back.
const unlistedLimit = 10 * time.Second

// readUnlisted returns the Nodes that the whole inventory lacks.
func (r *InPlace) readUnlisted(ctx context.Context) (unlisted.Nodes, error) {
	ctx, cancel := timing.WithTimeout(ctx, unlistedLimit, timing.SurveyTrips)
	defer cancel()
	nodes, err := session.FetchNodes(ctx, r.Session)
	return unlisted.Among(nodes, r.FullCluster), err
}

// checkUnlisted refuses to delete the Node of a host that the restore cannot reach. Its kubelet would
// never register again by itself. Without an API it cannot know, and leaves a warning.
func (r *InPlace) checkUnlisted(ctx context.Context, inBackup func(node string) bool) error {
	if !r.etcdBefore.State.HasQuorum() {
		r.nodesUnknown = true
		return nil
	}
	nodes, err := r.readUnlisted(ctx)
	r.unlisted, r.nodesUnknown = nodes, err != nil
	return nodes.Where(func(n unlisted.Node) bool { return !inBackup(n.Name) }).Refuse(
		"they joined after the backup, so the restore deletes their Nodes. ha-install cannot reach their kubelets to register them again")
}

const unknownNodes = "no API server could list the Nodes before the restore. A host that joined after the backup loses its Node; " +
	"if the inventory lacks it, add it and run ha-install apply INVENTORY afterwards"

// nodeWarnings describe the Nodes that the restore leaves to the operator.
func (r *InPlace) nodeWarnings() (all []string) {
	if len(r.unlisted) > 0 {
		all = append(all, r.unlisted.String()+": not in the inventory; restart their kubelets after the restore")
	}
	if r.nodesUnknown {
		all = append(all, unknownNodes)
	}
	return all
}

// repairMaster gives a master that joined after the backup its role, which the next gates wait for.
func (r *InPlace) repairMaster(ih inventory.Host) phase.Phase {
	return afterAPIStart(r.withoutDeadWebhooks(node.RepairRole(r.Session, r.FullCluster, ih)))
}

// repairNetwork connects a Node that joined or registered after the backup to the pod network.
func (r *InPlace) repairNetwork(ih inventory.Host) phase.Phase {
	p := afterAPIStart(spare.DespiteWebhooks(r.Session, podnetwork.Repair(r.Session, ih)))
	p.After = append(p.After, "restart-kubelet") // a worker does not wait for the phases of masters
	return p
}

// networkOfBackup fails if the restored objects are those of another pod network than the inventory's.
func (r *InPlace) networkOfBackup(ctx context.Context) error {
	if r.Cluster.Spec.Network.CNI.Plugin != inventory.CNICilium {
		return nil
	}
	running, err := session.FromAPI(r.Session, podnetwork.ReadRunning)(ctx)
	if err != nil || running.Flannel == nil {
		return err
	}
	return phase.Final(&failure.ConflictError{
		What: "the data is restored, but new pods may not start yet", Why: "the backup was taken before the move from flannel to Cilium had finished",
		Run: podnetwork.MigrateCommand + ", which drains no node that has moved already",
	})
}

// familiesOfBackup fails if the restored objects lack the inventory's IPv6.
func (r *InPlace) familiesOfBackup(ctx context.Context, client *kube.Client) error {
	if lacks, err := podnetwork.LacksIPv6(ctx, r.Cluster, client); !lacks {
		return err
	}
	return phase.Final(&failure.ConflictError{
		What: "the data is restored, but IPv6 does not work, and no policy covers it", Why: "the backup was taken before the cluster had IPv6 on every node",
		Run: podnetwork.MigrateCommand + ", which adds it again",
	})
}

// verifyPods comes last: broken pods must not leave the restore unfinished.
func (r *InPlace) verifyPods() phase.Phase {
	p := r.dns.VerifyPods(r.Session)
	work := p.Gate[0].Run
	p.Gate[0].Run = func(ctx context.Context) error {
		if err := cmp.Or(r.networkOfBackup(ctx), r.WithAPI(r.familiesOfBackup)(ctx)); err != nil {
			return err
		}
		return work(ctx)
	}
	p.Gate = r.ifEndpoint(p.Gate...)
	p = spare.Watching(r.Session, p)
	p.Gate = append(p.Gate, phase.Check{Name: "the balancers", Run: func(context.Context) error { return r.balancers.report(r.Verb) }})
	return p
}

// renewNetwork has the pod network write again what the restore has taken from it.
func (r *InPlace) renewNetwork() (stages []phase.Stage) {
	for _, p := range podnetwork.PinIPv6(r.Session) {
		stages = append(stages, r.servedByEndpoint(r.ifBackupHasIPv6(p)))
	}
	for _, p := range podnetwork.AfterRestore(r.Session) {
		stages = append(stages, r.servedByEndpoint(p))
	}
	return stages
}

func (r *InPlace) servedByEndpoint(p phase.Phase) phase.Stage {
	p.Gate = r.ifEndpoint(p.Gate...)
	return r.served(p)
}

// ifBackupHasIPv6 skips p if the backup has other address families than the inventory. verifyPods reports that.
func (r *InPlace) ifBackupHasIPv6(p phase.Phase) phase.Phase {
	done := p.Done
	p.Done = func(ctx context.Context) (bool, error) {
		if _, differ := errors.AsType[*failure.ConflictError](r.WithAPI(r.familiesOfBackup)(ctx)); differ {
			return true, nil
		}
		return done(ctx)
	}
	return p
}
