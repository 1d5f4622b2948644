// Package addresses takes a cluster to the new addresses of its hosts. The hosts' own network settings are the
// user's job.
//
// Each host is stopped, its files get the new address in place of the old, and it starts again. While quorum
// holds, etcd updates the member. Otherwise it is rebuilt from the members' logs, as recover does it.
package addresses

import (
	"context"
	"fmt"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/hold"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/repoint"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/provision/workflow/apply"
)

// Options configure a run.
type Options struct {
	Lost       []string // as in recovery.Options
	AcceptLoss bool     // rebuild etcd without a majority
	Backup     snapshot.Options
}

// change is one run of `ha-install migrate addresses`.
type change struct {
	*node.Kit // of the hosts that answer and are part of the cluster
	Options
	whole    *session.Session // before any host was left out
	hosts    map[string]movedHost
	stranded []quorum.Member  // of masters that have moved but are left out, so they stay at their old addresses
	sick     map[string]error // the workers and balancers whose daemons could not run when the run began
	rebuild  *session.Job     // nil while quorum holds
	// withoutBalancer lack the program of HAProxy or keepalived, and are not among the sick.
	withoutBalancer []inventory.Host
	// withoutVote are the masters whose members were down when the run began.
	withoutVote []string
	// masters are those that answered when the run began.
	masters map[string]host.Host
}

// Workflow resumes an interrupted run. A later run catches up the hosts that did not answer. It
// finishes without the workers and balancers that are sick, and names them in its error.
func Workflow(o Options) session.Workflow {
	open := func(_ context.Context, s *session.Session) (session.Job, error) {
		c := &change{Kit: &node.Kit{Session: s}, Options: o}
		return session.Job{Begin: c.survey, Safe: c.mayChangeEndpoint, Stages: c.stagesApart, Then: c.finish, Preview: c.preview}, c.goOnWithoutSilent()
	}
	return session.Workflow{Verb: "migrate addresses", Includes: func(inventory.Host) bool { return true }, CanSpare: spare.NotMaster, Open: open}
}

// stagesApart lets a sick host fail alone, and at once.
func (c *change) stagesApart() []phase.Stage {
	stages := c.stages()
	for _, stage := range stages {
		for i, p := range stage.Phases {
			if ih, _ := c.Cluster.HostByName(p.Host); ih.Role == inventory.RoleLoadBalancer && c.sick[ih.Name] != nil {
				stage.Phases[i] = gate.UnlessSick(c.Session, ih, p)
			}
		}
	}
	return spare.Apart(c.sick, stages...)
}

// canSpare is false for a sound host that still serves at its old address. If its move harms it, the next would follow.
// Of the masters, it holds only for one that quorum has been doing without.
func (c *change) canSpare(ih inventory.Host) bool {
	h := c.hosts[ih.Name]
	if isMaster(ih) {
		return c.rebuild == nil && slices.Contains(c.withoutVote, ih.Name)
	}
	return c.sick[ih.Name] != nil || !h.serves() || c.rebuild != nil
}

func (c *change) stages() []phase.Stage {
	switch {
	case c.idle():
		return nil
	case c.resumesRebuild():
		return []phase.Stage{phase.One(node.EnsureSecrets(c.Kit))}
	}
	stages := append([]phase.Stage{phase.Chain(c.preflight(), c.announce(), node.EnsureSecrets(c.Kit), c.record())}, node.OpenFirewalls(c.Kit)...)
	if len(c.withoutBalancer) > 0 {
		stages = append(stages, phase.InParallel(c.Remaining(c.withoutBalancer), c.repairBalancer))
	}
	if c.rebuild != nil {
		return append(stages, c.beforeRebuild()...)
	}
	return append(stages, c.underQuorum()...)
}

// beforeRebuild leaves the masters held. With their old members and new files, some of them could form a quorum.
func (c *change) beforeRebuild() []phase.Stage {
	all := c.Remaining(c.Cluster.Spec.Hosts)
	return []phase.Stage{
		phase.InParallel(all, c.stop),
		phase.InParallel(all, c.rewrite),
		c.balancers(c.Kit, all),
		phase.InParallel(append(c.Cluster.Workers(), inventory.DedicatedBalancers(all)...), c.start),
	}
}

// underQuorum first brings back the hosts that have lost their old address, all together. Those that still
// serve at it follow one at a time, behind the gates of any restart.
func (c *change) underQuorum() (stages []phase.Stage) {
	serving := c.where(movedHost.serves)
	if c.Admission().Has(gatekeeper.Shutdown) { // if that was interrupted, it has left the API servers stopped
		stages = append(stages, phase.InParallel(c.where(func(h movedHost) bool { return isMaster(h.Host) && !h.due() }), c.start))
	}
	if down := c.where(func(h movedHost) bool { return h.due() && !h.serves() }); len(down) > 0 {
		stages = append(append(stages, phase.InParallel(down, c.stop)), c.bringBack(c.view(serving), down)...)
	}
	for i, ih := range serving {
		before := c.view(serving[i:])
		if len(stages) > 0 {
			stages = append(stages, phase.One(c.verifyPods(before.Session)))
		}
		stages = append(stages, phase.Chain(hold.Turn(before.Session, c.hosts[ih.Name].running()).Phases(before)...))
		stages = append(stages, c.bringBack(c.view(serving[i+1:]), serving[i:i+1])...)
	}
	return stages
}

// bringBack takes stopped hosts to their new addresses. k has the addresses of that moment.
func (c *change) bringBack(k *node.Kit, hosts []inventory.Host) []phase.Stage {
	masters := slices.DeleteFunc(slices.Clone(hosts), func(ih inventory.Host) bool { return !isMaster(ih) })
	return slices.Concat([]phase.Stage{
		phase.InParallel(hosts, c.rewrite),
		k.InSequence(masters, updateMember),
		c.balancers(k, hosts),
		phase.InParallel(hosts, c.start),
		k.InParallel(hosts, prove),
		phase.InSequence(masters, func(ih inventory.Host) phase.Phase { return balancer.ReadmitAfter(k, ih) }),
	}, podNetwork(k, hosts))
}

func (c *change) finish(ctx context.Context, run *phase.Runner) error {
	if c.rebuild != nil {
		if err := c.rebuild.Then(ctx, run); err != nil {
			return err
		}
	}
	if err := run.Run(ctx, c.tidy()); err != nil || !c.applies() {
		return err
	}
	if err := c.applyRest(ctx, run); err != nil {
		return fmt.Errorf("the cluster runs at its new addresses, but needs ha-install apply INVENTORY: %w", gatekeeper.NoRefusal(err))
	}
	return nil
}

func (c *change) applyRest(ctx context.Context, run *phase.Runner) error {
	k, err := node.Open(ctx, c.Session)
	if err != nil {
		return err
	}
	rest, err := apply.AfterRepair(ctx, k)
	if err != nil {
		return err
	}
	c.CanSpare(spare.Worker)
	return spare.RunApply(ctx, c.Session, run, rest)
}

// tidy follows the return of the API.
func (c *change) tidy() (stages []phase.Stage) {
	if c.idle() {
		return nil
	}
	if c.rebuild != nil {
		stages = append([]phase.Stage{phase.InParallel(c.Cluster.ControlPlanes(), c.start)}, podNetwork(c.Kit, c.where(movedHost.due))...)
	}
	if c.ownsNames() {
		names := repoint.ConfigMaps(c.Session, c.Endpoint())
		names.After = []string{"record"}
		stages = append(stages, phase.One(spare.DespiteWebhooks(c.Session, names)), phase.InParallel(c.Cluster.ControlPlanes(), c.documents))
	}
	// The record goes before the last proof. It would keep apply from repairing a broken pod network.
	return append(stages, phase.Chain(c.forget(), spare.Watching(c.Session, c.verifyPods(c.Session)), c.report()))
}

func (c *change) preview(ctx context.Context) (stages []phase.Stage, err error) {
	if c.rebuild != nil {
		stages, err = c.rebuild.Preview(ctx)
	}
	if stages = append(stages, c.tidy()...); c.applies() {
		stages = append(stages, phase.One(phase.Phase{
			Name: "apply", Do: func(context.Context) error { return session.ErrReadOnly },
			Explain: phase.Explains(phase.Change{Kind: phase.ChangeRun, Name: "the steps of apply", Text: "without the addons; it updates the timers and the proxy settings, and proves the cluster"}),
		}))
	}
	return stages, err
}

func isMaster(ih inventory.Host) bool { return ih.Role == inventory.RoleControlPlane }
