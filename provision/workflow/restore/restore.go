package restore

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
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
	return session.Workflow{Verb: "restore", CanSpare: spare.NotMaster, Open: func(ctx context.Context, s *session.Session) (session.Job, error) {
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
	}}
}

// Stages lists the steps of the restore. Call Begin first.
func (r *InPlace) Stages() []phase.Stage {
	masters := r.Cluster.ControlPlanes()
	if r.restored != nil {
		return []phase.Stage{phase.One(r.alreadyRestored())}
	}
	var before []phase.Stage
	if r.BeforeStop != nil {
		before = r.BeforeStop(r)
	}
	if r.PartialResume == nil { // else the interrupted run has done it, and the absent masters are members
		before = append(before, r.updateLocalBalancers()...)
	}
	return slices.Concat([]phase.Stage{
		phase.One(r.backupCurrentData()),
	}, r.addFormerKeys(), []phase.Stage{
		phase.InParallel(masters, r.RecordStart),
	}, r.PushAll(), []phase.Stage{
		phase.InParallel(masters, r.Unpack),
		// Until here nothing has stopped.
	}, before, []phase.Stage{
		phase.InParallel(masters, r.Stop),
		phase.InParallel(masters, r.SwapData),
		phase.InParallel(masters, r.startEtcd),
		phase.One(spare.Watching(r.Session, r.VerifyNewQuorum())),
		phase.One(spare.Watching(r.Session, r.ReclaimSpace())),
		phase.One(spare.Watching(r.Session, r.VerifyWrites())),
		phase.InParallel(masters, func(ih inventory.Host) phase.Phase { return r.unlessSick(ih, r.StartAPI(ih)) }),
	}, r.kubeletAccessStages(), []phase.Stage{
		phase.One(afterAPIStart(spare.DespiteWebhooks(r.Session, r.ClearLeaderLeases()))),
		phase.One(afterAPIStart(spare.DespiteWebhooks(r.Session, repoint.Restored(r.Session)))),
		phase.InParallel(masters, r.repairMaster), // it must have its taints before a scheduler runs
		phase.InParallel(masters, func(ih inventory.Host) phase.Phase { return r.unlessSick(ih, r.StartControllers(ih)) }),
		phase.InParallel(r.Cluster.Workers(), r.restartKubelet),
		phase.One(r.checkBalancers()),
		r.served(r.markMissed()),
		phase.One(afterAPIStart(cordon.LiftStale(r.Session))),
		phase.One(afterAPIStart(spare.Watching(r.Session, r.readmit()))),
		phase.InParallel(r.Cluster.Nodes(), r.repairNetwork),
	}, r.renewNetwork(), []phase.Stage{
		r.served(controlplane.StoreClusterStateExisting(r.Session)),
		r.served(node.DeleteLeftoverTokens(r.Session)),
		r.served(r.dns.Begin(r.Session)), // the backup may be older than the DaemonSet
		phase.One(r.thenEndBypass(spare.Watching(r.Session, r.withoutDeadWebhooks(r.tryControllers())))),
		phase.One(r.verifyRestored()),
		phase.InParallel(masters, r.Finish),
		phase.One(r.report()),
		phase.One(r.verifyPods()),
	})
}

// afterAPIStart makes a plan report p as unknown while the API servers have yet to start.
// The current ones may be down, and they hold other data.
func afterAPIStart(p phase.Phase) phase.Phase {
	p.After = []string{"start-api"}
	p.Foresee = func(context.Context, []string) (phase.State, []phase.Change, error) { return phase.NotKnown, nil, nil }
	return p
}
