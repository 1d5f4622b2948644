package apply

import (
	"context"
	"fmt"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/provision/workflow/timers"
)

// AfterRepair returns the steps that join the bare masters after a repair. It reads the cluster again,
// because the repair may have brought the API back, or cleaned the host on which an operation was unfinished.
func AfterRepair(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
	if err := k.Readmit(ctx); err != nil {
		return nil, err
	}
	if err := k.FindStartingPoint(ctx); err != nil {
		return nil, err
	}
	lacks, err := timers.FindLacks(ctx, k.Session)
	if err != nil {
		return nil, err
	}
	limit := k.Admission().Limit
	if limit == nil {
		return append(followMasters(ctx, k), Stages(k, lacks, Hooks{})...), nil
	}
	next := "the masters are complete, but " + limit.Text + "\nafterwards, run ha-install apply INVENTORY"
	return joinOnly(k, lacks).Step(phase.Announce("unfinished", next, nil)), nil
}

// followMasters gives the cluster's data the endpoint that the masters serve. They differ if the masters that are
// left have disks from before a change of the endpoint. No master could join then, and the change needs them all.
func followMasters(ctx context.Context, k *node.Kit) []phase.Stage {
	if len(bareMasters(k)) == 0 || k.EndpointChange() != nil {
		return nil
	}
	if from, _ := repoint.Outdated(ctx, k.Session); from == "" { // the next steps wait for an API that does not answer
		return nil
	}
	return []phase.Stage{phase.One(repoint.Data(k.Session, "no master serves the endpoint "))}
}

// bareMasters includes one whose join was interrupted.
func bareMasters(k *node.Kit) []inventory.Host {
	_, bare := k.SplitByInService(k.Remaining(k.Cluster.ControlPlanes()))
	return bare
}

// joinOnly joins masters while another operation is interrupted, which may need three of them to finish.
// It leaves the software, the settings and the pod network of all other nodes to that operation.
func joinOnly(k *node.Kit, lacks timers.Lacks) phase.List {
	joining := bareMasters(k)
	_, bare := k.SplitByInService(k.Cluster.Spec.Hosts) // with the balancers
	healthy := []phase.Check{gate.QuorumWhileJoining(k.Session, "before any change"), mastersStillMembers(k)}
	return phase.List{}.
		Step(node.Preflight(k, preflight.Options{Balancers: true, AddsIPv6: k.Admission().Has(gatekeeper.AddIPv6)})).
		Append(node.OpenFirewalls(k)...).
		Step(phase.Phase{Name: "agree", Gate: healthy}).
		Append(k.InParallel(bare, node.MarkOwned)).
		Append(phase.Together(k.InParallel(bare, node.InstallSoftware), phase.One(node.EnsureSecrets(k)))).
		Append(node.PreflightAgain(k)...).
		Append(phase.InParallel(joining, func(ih inventory.Host) phase.Phase { return node.Configure(k, ih) })).
		Append(k.InParallel(joining, node.Images)).
		Append(rejoin.CatchUp(k)...).
		Append(phase.Together(k.InParallel(joining, node.PushSecrets), phase.One(node.ShareIdentity(k)))).
		Append(k.InParallel(bare, node.MarkCAFingerprint)).
		Append(rejoin.BothEndpoints(k)...).
		Append(balancer.Stages(k)...).
		Append(k.InParallel(joining, controlplane.Prepare)).
		Append(k.InSequence(joining, controlplane.Join)).
		Step(balancer.ReadmitAll(k.Session)).
		Append(node.ServingCertStage(k, joining, node.ServingCertRule{SelfSigned: true})).
		Append(k.InParallel(joining, node.Labels)).
		Append(k.InParallel(joining, node.MarkEstablished)). // last: until then, the same command resumes
		Step(phase.Phase{Name: "verify", Gate: []phase.Check{gate.AllMastersVote(k.Session)}}).
		Append(lacks.Stages(k)...)
}

// notApplied fails an apply that has only joined masters or repaired hosts, so that a pipeline does not take it for done.
func notApplied(k *node.Kit) phase.Phase {
	limit, did := k.Admission().Limit, "joined the masters"
	if len(bareMasters(k)) == 0 || otherNetwork(k) {
		did = "repaired the hosts"
	}
	next := limit.Command
	if otherNetwork(k) && k.Admission().Superseded == nil {
		next = advice.New(podnetwork.MigrateCommand)
	}
	return phase.Phase{
		Name: "unfinished",
		Do: func(context.Context) error {
			return fmt.Errorf("%s, but applied nothing else\nwhy: %s\nrun: %s, then this command again", did, limit.Text, next)
		},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeRun, Name: "another command", Text: "this one ends here, with all masters; then " + next.String(),
		}),
	}
}
