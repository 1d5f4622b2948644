package restore

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/step/spare"
)

// Workflow rolls a cluster back to a backup. If all masters of the inventory are bare, it
// restores to them as new hosts. Otherwise it stops etcd on every master and rebuilds it
// from the snapshot, as a cluster that no old member can join. It needs every master.
// Running it again with the same backup resumes an interrupted run. A backup that is
// already restored is skipped unless o.Again is set. It finishes without the hosts that fail, and
// names them in its error; of the masters, only a minority that already has the new data may fail.
func Workflow(o Options) session.Workflow {
	open := func(ctx context.Context, s *session.Session) (session.Job, error) {
		bare, err := probeNewHosts(ctx, s)
		if err != nil {
			return session.Job{}, err
		}
		if bare {
			r, err := prepareNewHostsRestore(ctx, s, o)
			if err != nil {
				return session.Job{}, err
			}
			return session.Job{Begin: r.begin, Stages: r.installStages, Inputs: r.PlanInputs, Summary: r.summary}, nil
		}
		r, err := newInPlace(ctx, s, o)
		if err != nil {
			return session.Job{}, err
		}
		begin := func(ctx context.Context) error {
			snapshot.FetchAtEnd(r.Session, o.Backup)
			if err := r.Begin(ctx); err != nil {
				return err
			}
			r.sourceOnMaster = r.Planning() && r.isOnAMaster(ctx) // only the summary asks
			return nil
		}
		objects := func(ctx context.Context) *session.ObjectChanges {
			r.objects = r.compareObjects(ctx)
			return r.objects
		}
		return session.Job{Hosts: r.Session, Begin: begin, Stages: r.Stages, Inputs: r.PlanInputs, Summary: r.summary, Objects: objects}, nil
	}
	return session.Workflow{Verb: "restore", CanSpare: spare.NotMaster, Open: open}
}

// Stages lists the steps of the restore. Call Begin first.
func (r *InPlace) Stages() []phase.Stage {
	if r.restored != nil {
		return phase.List{}.StepWhen(!r.CallerFinishes, r.alreadyRestored())
	}
	masters := r.Cluster.ControlPlanes()
	var beforeStop phase.List
	if r.BeforeStop != nil {
		beforeStop = r.BeforeStop(r)
	}
	return phase.List{}.
		Step(r.backupCurrentData()).
		Append(r.addFormerKeys()...).
		Append(phase.InParallel(masters, r.RecordStart)).
		Append(r.PushAll()...).
		Append(phase.InParallel(masters, r.Unpack)). // until here nothing has stopped
		Append(beforeStop...).
		// In a partial resume, the interrupted run has done it, and the absent masters are members.
		AppendWhen(r.PartialResume == nil, phase.Wrap(balancer.UpdateLocal(r.Kit), r.despiteSickHAProxy)...).
		Append(phase.InParallel(masters, r.Stop)).
		Append(phase.InParallel(masters, r.SwapData)).
		Append(phase.InParallel(masters, r.startEtcd)).
		Step(spare.Watching(r.Session, r.VerifyNewQuorum())).
		Step(spare.Watching(r.Session, r.ReclaimSpace())).
		Step(spare.Watching(r.Session, r.VerifyWrites())).
		Append(phase.InParallel(masters, func(ih inventory.Host) phase.Phase { return r.unlessSick(ih, r.StartAPI(ih)) })).
		Append(r.kubeletAccessStages()...).
		Step(afterAPIStart(spare.DespiteWebhooks(r.Session, r.ClearLeaderLeases()))).
		Step(afterAPIStart(spare.DespiteWebhooks(r.Session, repoint.Restored(r.Session)))).
		Append(phase.InParallel(masters, r.repairMaster)). // it must have its taints before a scheduler runs
		Append(phase.InParallel(masters, func(ih inventory.Host) phase.Phase { return r.unlessSick(ih, r.StartControllers(ih)) })).
		Append(phase.InParallel(r.Cluster.Workers(), r.restartKubelet)).
		Step(r.checkBalancers()).
		Append(r.served(r.markMissed())).
		Step(afterAPIStart(cordon.LiftStale(r.Session))).
		Step(afterAPIStart(spare.Watching(r.Session, r.readmit()))).
		Append(phase.InParallel(r.Cluster.Nodes(), r.repairNetwork)).
		Append(r.renewNetwork()...).
		Append(r.served(controlplane.StoreClusterStateExisting(r.Session))).
		Append(r.served(node.DeleteLeftoverTokens(r.Session))).
		Append(r.served(r.dns.Begin(r.Session))). // the backup may be older than the DaemonSet
		Step(r.thenEndBypass(spare.Watching(r.Session, r.withoutDeadWebhooks(r.tryControllers())))).
		Step(r.verifyRestored()).
		Append(phase.InParallel(masters, r.Finish)).
		StepWhen(!r.CallerFinishes, r.report()).
		StepWhen(!r.CallerFinishes, r.verifyPods())
}

// afterAPIStart makes a plan report p as unknown while the API servers have yet to start.
// The current ones may be down, and they hold other data.
func afterAPIStart(p phase.Phase) phase.Phase {
	p.After = []string{"start-api"}
	p.Foresee = func(context.Context, []string) (phase.State, []phase.Change, error) { return phase.NotKnown, nil, nil }
	return p
}
