// Package rotate replaces the CAs of a running cluster, in two runs. The first has the new CAs issue
// all certificates; pki.Rotation says why either CA verifies them. The hosts keep the old CA set, so
// every other verb works meanwhile. The second run installs the new set.
//
// It also replaces the key for Secrets and the key for service accounts; see keyRotation.
package rotate

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rehearse"
)

// Options configure a run.
type Options struct {
	From          string // a directory with the new CAs; "" generates them
	Finish        bool   // end the trust in the old CAs
	IgnoreOldPods bool   // finish although pods may know only the old CA
}

// rotation is one run of `ha-install certs rotate-ca`.
type rotation struct {
	*node.Kit
	Options
	cas      *pki.Rotation
	files    map[string][]host.File // by node: the files to replace
	restarts []phase.Stage          // of the masters
	// mustBeReady are the workers whose kubelets restart, unless an interrupted run left them stopped.
	mustBeReady   []string
	resumesFinish bool
}

// Workflow begins a rotation or, with Finish, ends it. Either resumes an interrupted run.
func Workflow(o Options) session.Workflow {
	return node.OnRunningCluster("certs rotate-ca", func(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
		if err := requireRestartable(ctx, k, k.Cluster.Nodes()); err != nil {
			return nil, err
		}
		r := &rotation{Kit: k, Options: o}
		if err := r.survey(ctx); err != nil || r.cas == nil {
			return nil, err
		}
		if o.Finish {
			return r.finish(), nil
		}
		return r.begin(), nil
	})
}

// requireRestartable fails if the nodes would not start again, or could not be checked afterwards.
func requireRestartable(ctx context.Context, k *node.Kit, nodes []inventory.Host) error {
	joined := slices.DeleteFunc(k.Cluster.ControlPlanes(), func(ih inventory.Host) bool { return !k.Facts[ih.Name].Marker.Established })
	if err := phase.Join(k.RequireTunnels(ctx, nodes),
		status.RequireWholeCertificates(ctx, k.Session, joined, nil, status.ToStart|status.ToAskAPI)); err != nil {
		return err
	}
	return controlplane.AwaitOnlyMaster(ctx, k.Session)
}

func (r *rotation) begin() []phase.Stage {
	return phase.List{}.
		Step(rehearse.Phase(r.Session, rehearse.Work{Ready: r.mustBeReady, Restarts: true, ConfigMaps: true, Daemons: r.ownDaemons()})).
		Append(phase.InSequence(r.Cluster.ControlPlanes(), r.record)).
		Append(phase.InParallel(r.Cluster.ControlPlanes(), r.keepOldFiles)).
		Append(r.restarts...).
		Append(inBatches(r.Cluster.Workers(), r.restartKubelet)...).
		Step(r.awaitPublished()).
		Append(r.restartOwnPods()).
		Step(controlplane.Verify(r.Kit)).
		Step(r.advise(nextSteps))
}

func (r *rotation) finish() []phase.Stage {
	c := r.Cluster
	return phase.List{}.
		Step(rehearse.Phase(r.Session, r.finishWork())).
		Append(phase.InSequence(c.ControlPlanes(), r.record)).
		// All at once, and without a restart: other verbs refuse masters whose sets differ.
		Append(phase.InParallel(c.ControlPlanes(), r.installCAs)).
		Append(phase.InParallel(c.Spec.Hosts, r.mark)).
		Append(balancer.Update(r.Kit, c.Balancers())).
		Append(inBatches(c.Workers(), r.restartKubelet)...).
		// The masters come last: once restarted, they serve certificates that the old CA does not verify.
		Append(r.restarts...).
		Append(inBatches(c.Nodes(), r.dropKubeletBridge)...).
		Step(r.awaitPublished()).
		Step(r.forgetOldCAs()).
		Step(controlplane.Verify(r.Kit)).
		Append(phase.InParallel(c.ControlPlanes(), r.tidy)).
		Step(r.advise(lastSteps))
}

// finishWork asks nothing of a cluster whose finish was interrupted: only the finish makes it whole.
func (r *rotation) finishWork() rehearse.Work {
	if r.resumesFinish {
		return rehearse.Work{}
	}
	return rehearse.Work{Ready: r.mustBeReady, Restarts: true, ConfigMaps: true}
}

// workersAtOnce bounds how many kubelets restart together. Their pods keep running.
const workersAtOnce = 10

func inBatches(hosts []inventory.Host, step func(inventory.Host) phase.Phase) (stages []phase.Stage) {
	for batch := range slices.Chunk(hosts, workersAtOnce) {
		stages = append(stages, phase.InParallel(batch, step))
	}
	return stages
}

func isMaster(ih inventory.Host) bool { return ih.Role == inventory.RoleControlPlane }
