package upgrade

import (
	"context"
	"slices"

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
		u.givesDefaults = o.Step == Whole || o.Step == Finalize // the other steps write no settings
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
	return u.checkAndPrepare().
		Append(u.etcdStepStages()...).
		Append(u.masterStages()...).
		Append(u.abandonedEtcdSteps()...).
		Step(u.addon(kube.CoreDNS)).
		Step(u.dns.Begin(u.Session)).
		Step(u.addon(kube.KubeProxy)).
		Step(u.uploadConfig()).
		Step(node.DeleteLeftoverTokens(u.Session)).
		Step(podnetwork.InstallPlugin(u.Kit)).
		Step(podnetwork.ReconcilePolicy(u.Kit, false)).
		Append(podnetwork.AwaitPlugin(u.Session, u.workersToRepair()...)...).
		Append(phase.InSequence(u.balancers, u.upgradePackages)).
		Append(u.workerStages()...).
		Append(u.renewServingCerts()).
		Append(phase.InSequence(u.Cluster.ControlPlanes(), u.removeStaged)). // deleting large files loads a master's disk
		Append(phase.InParallel(u.Remaining(u.Cluster.Workers()), u.removeStaged)).
		Step(controlplane.Verify(u.Kit)).
		Step(podnetwork.VerifyDataPath(u.Kit)).
		Step(u.verifyPods()).
		Append(u.adviseCatchUp()...)
}

// passingStages lists the steps to a minor on the way. What can wait for the last minor does.
func (u *clusterUpgrade) passingStages() []phase.Stage {
	return u.checkAndPrepare().
		Append(u.importNextEtcd()...).
		Append(u.etcdStepStages()...).
		Append(u.masterStages()...).
		Append(u.abandonedEtcdSteps()...).
		Append(u.proxyOnTheWay()...).
		Step(u.uploadConfig()).
		Step(node.DeleteLeftoverTokens(u.Session)).
		Append(u.workerStages()...).
		Append(phase.InSequence(u.Cluster.ControlPlanes(), u.removeStaged)).
		Append(phase.InParallel(u.workers(), u.removeStaged)).
		Step(controlplane.Verify(u.Kit)).
		Step(u.verifyPods())
}

func (u *clusterUpgrade) checkAndPrepare() phase.List {
	masters := u.Cluster.ControlPlanes()
	return phase.List{}.
		Step(node.Preflight(u.Kit, preflight.Options{})). // any balancer configuration will do: an upgrade writes none
		Step(u.ready()).                                  // first: a master's broken etcd is the cause, its unready Node only a symptom
		Step(u.rehearse()).
		Append(u.downloadOwnPackages()...).
		Append(phase.InSequence(masters, u.stageBinaries)). // unpacking loads a master's disk and CPU while it serves
		Append(phase.InSequence(masters, u.importImages)).
		Append(phase.InParallel(u.workers(), u.stageBinaries)).
		Append(phase.InParallel(u.workers(), u.importImages)).
		Step(node.EnsureSecrets(u.Kit)).
		Step(controlplane.StoreClusterStateExisting(u.Session)).
		Append(phase.InParallel(masters, u.saveKubernetesDir)).
		Step(u.backup()).
		Step(u.readmitHealthy()).
		Step(podnetwork.DNSBeforeDrains(u.Session))
}

// masterStages finishes all phases of one master before the next master starts.
func (u *clusterUpgrade) masterStages() (stages []phase.Stage) {
	for _, ih := range u.order {
		stages = append(stages, phase.Stage{}.
			Then(u.hookPhases("before-host", u.Before, ih)...).
			Then(u.drain(ih)).
			Then(u.upgradePackages(ih)).
			Then(u.upgradeMaster(ih)...).
			Then(u.uncordon(ih)).
			Then(u.awaitWorkloads(ih)).
			Then(u.hookPhases("after-host", u.After, ih)...))
	}
	return stages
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

// renewServingCerts signs those of the upgraded nodes that would expire before the CA.
func (u *clusterUpgrade) renewServingCerts() phase.Stage {
	upgraded := slices.DeleteFunc(u.Remaining(node.NotAdopted(u.Kit)), func(ih inventory.Host) bool {
		return u.nodes[ih.Name].atVersion(u.Cluster.Spec.Kubernetes.Version)
	})
	return node.ServingCertStage(u.Kit, upgraded, node.ServingCertRule{SelfSigned: true})
}
