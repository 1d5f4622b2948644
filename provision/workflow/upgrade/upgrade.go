package upgrade

import (
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
)

// Workflow takes a running cluster to the inventory's version: one master at a time, then
// the workers. If that version is several minors ahead, the masters pass each of them. It resumes
// an interrupted run and changes nothing on an up-to-date cluster.
func Workflow(o Options) session.Workflow {
	return session.Workflow{Verb: o.Step.verb(), Open: func(ctx context.Context, s *session.Session) (session.Job, error) {
		u, err := newUpgrade(ctx, s, o)
		if err != nil {
			return session.Job{}, err
		}
		if o.Step == Whole {
			r := &route{target: u}
			return session.Job{Begin: r.begin, Stages: r.firstStages, Then: r.runLaterSteps, Preview: r.previewLaterSteps, Inputs: r.planInputs}, nil
		}
		stages := map[Step]func() []phase.Stage{Reversible: u.emulatingStages, Back: u.backStages, Finalize: u.stages}
		return session.Job{Begin: u.begin, Stages: stages[o.Step], Inputs: u.PlanInputs}, nil
	}}
}

// stages lists the steps from the running cluster to a verified, upgraded one.
func (u *clusterUpgrade) stages() []phase.Stage {
	return slices.Concat(
		u.checkAndPrepare(),
		u.etcdStepStages(),
		u.masterStages(),
		u.abandonedEtcdSteps(),
		u.addonsAndConfig(),
		[]phase.Stage{phase.InSequence(u.balancers, u.upgradePackages)},
		u.workerStages(),
		u.cleanUpAndVerify(),
		u.adviseCatchUp(),
	)
}

// passingStages lists the steps to a minor on the way. What can wait for the last minor does.
func (u *clusterUpgrade) passingStages() []phase.Stage {
	return slices.Concat(
		u.checkAndPrepare(),
		u.importNextEtcd(),
		u.etcdStepStages(),
		u.masterStages(),
		u.abandonedEtcdSteps(),
		u.proxyOnTheWay(),
		[]phase.Stage{phase.One(u.uploadConfig()), phase.One(node.DeleteLeftoverTokens(u.Session))},
		u.workerStages(),
		[]phase.Stage{
			phase.InSequence(u.Cluster.ControlPlanes(), u.removeStaged),
			phase.InParallel(u.workers(), u.removeStaged),
			phase.One(controlplane.Verify(u.Kit)),
			phase.One(u.verifyPods()),
		},
	)
}

func (u *clusterUpgrade) checkAndPrepare() []phase.Stage {
	c := u.Cluster
	return slices.Concat([]phase.Stage{
		// Any balancer configuration is acceptable, because an upgrade writes none.
		phase.One(node.Preflight(u.Kit, preflight.Options{})),
		phase.One(u.ready()), // first: a master's broken etcd is the cause, its unready Node only a symptom
		phase.One(u.rehearse()),
	}, u.downloadOwnPackages(), []phase.Stage{
		// One master at a time: unpacking loads its disk and CPU while it serves.
		phase.InSequence(c.ControlPlanes(), u.stageBinaries),
		phase.InSequence(c.ControlPlanes(), u.importImages),
		phase.InParallel(u.workers(), u.stageBinaries),
		phase.InParallel(u.workers(), u.importImages),
		phase.One(node.EnsureSecrets(u.Kit)),
		phase.One(controlplane.StoreClusterStateExisting(u.Session)),
		phase.InParallel(c.ControlPlanes(), u.saveKubernetesDir),
		phase.One(u.backup()),
		phase.One(u.readmitHealthy()),
		phase.One(podnetwork.DNSBeforeDrains(u.Session)),
	})
}

// masterStages finishes all phases of one master before the next master starts.
func (u *clusterUpgrade) masterStages() (stages []phase.Stage) {
	for _, ih := range u.order {
		stages = append(stages, phase.Stage{Phases: slices.Concat(
			u.hookPhases("before-host", u.Before, ih),
			[]phase.Phase{
				u.drain(ih),
				u.upgradePackages(ih),
			},
			u.upgradeMaster(ih),
			[]phase.Phase{
				u.uncordon(ih),
				u.awaitWorkloads(ih),
			},
			u.hookPhases("after-host", u.After, ih),
		)})
	}
	return stages
}

func (u *clusterUpgrade) addonsAndConfig() []phase.Stage {
	return append([]phase.Stage{
		phase.One(u.addon(kube.CoreDNS)),
		phase.One(u.dns.Begin(u.Session)),
		phase.One(u.addon(kube.KubeProxy)),
		phase.One(u.uploadConfig()),
		phase.One(node.DeleteLeftoverTokens(u.Session)),
		phase.One(podnetwork.InstallPlugin(u.Kit)),
		phase.One(podnetwork.ReconcilePolicy(u.Kit, false)),
	}, podnetwork.AwaitPlugin(u.Session, u.workersToRepair()...)...)
}

func (u *clusterUpgrade) workerStages() (stages []phase.Stage) {
	for _, batch := range batchesByZone(u.workers(), u.WorkersAtOnce) {
		var turns []phase.Stage // each goes on by itself, so that a failure leaves only its own Node cordoned
		for _, ih := range batch {
			turns = append(turns, phase.Chain(u.upgradePackages(ih), u.upgradeWorker(ih), u.uncordon(ih)))
		}
		stages = append(stages,
			u.hookStage("before-host", u.Before, batch),
			u.drainer.Together(phase.InParallel(batch, u.drain)),
			phase.Together(turns...),
			phase.InSequence(batch, u.awaitWorkloads),
			u.hookStage("after-host", u.After, batch),
		)
	}
	return stages
}

// batchesByZone never puts two zones into a batch: a workload that is spread over zones then keeps
// its pods in the others.
func batchesByZone(workers []inventory.Host, size int) (batches [][]inventory.Host) {
	for _, ih := range workers {
		i := slices.IndexFunc(batches, func(b []inventory.Host) bool { return b[0].Zone == ih.Zone && len(b) < size })
		if i < 0 {
			i, batches = len(batches), append(batches, nil)
		}
		batches[i] = append(batches[i], ih)
	}
	return batches
}

func (u *clusterUpgrade) cleanUpAndVerify() []phase.Stage {
	upgraded := slices.DeleteFunc(u.Remaining(node.NotAdopted(u.Kit)), func(ih inventory.Host) bool {
		return u.nodes[ih.Name].atVersion(u.Cluster.Spec.Kubernetes.Version)
	})
	return []phase.Stage{
		node.ServingCertStage(u.Kit, upgraded, node.ServingCertRule{SelfSigned: true, Within: node.ServingCertLifetime - 24*time.Hour}), // older than a day
		// One master at a time: deleting large files loads its disk.
		phase.InSequence(u.Cluster.ControlPlanes(), u.removeStaged),
		phase.InParallel(u.Remaining(u.Cluster.Workers()), u.removeStaged),
		phase.One(controlplane.Verify(u.Kit)),
		phase.One(podnetwork.VerifyDataPath(u.Kit)),
		phase.One(u.verifyPods()),
	}
}
