package reboot

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/hold"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rejoin"
	"github.com/ha-install/ha-install/provision/workflow/renew"
	"github.com/ha-install/ha-install/templates/timing"
)

// EndMaintenance checks and repairs a host that is out of service, starts it, and proves it before it gets
// clients and pods. It needs no other host and no quorum, because this host may be what quorum lacks.
// Once the host has passed its preflight, the maintenance ends even if a later step fails: only then may
// other verbs repair or replace it.
func EndMaintenance(o MaintenanceOptions) session.Workflow {
	return session.Workflow{Verb: "maintenance end", Includes: o.includes, Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		for name, err := range maps.Clone(s.Down()) {
			if name != o.Host.Name {
				s.GoOnWithout(name, err.Error())
			}
		}
		r := &comeback{maintenance: newMaintenance(&node.Kit{Session: s}, o)}
		return session.Job{
			Begin: r.begin, Stages: r.check, Then: r.finish,
			Safe:    func() bool { return !isNode(o.Host) }, // a restore cannot end without a balancer
			Preview: r.preview,
		}, s.RequireAll()
	}}
}

// comeback is one run of EndMaintenance.
type comeback struct {
	*maintenance
	due       bool
	unchecked string // why the host starts without checks and repairs, or ""
	removed   bool   // an interrupted remove has taken its member or its files
	cordoned  bool   // its maintenance is over, and has left the cordon
}

func (r *comeback) begin(ctx context.Context) error {
	marked, err := r.On(r.Host.Name).Stat(ctx, gatekeeper.OutOfServiceFile, layout.MarkerFile)
	if err != nil {
		return err
	}
	_, hasMark := marked[gatekeeper.OutOfServiceFile]
	absence, _ := r.Admission().AbsenceOf(r.Host.Name)
	r.due = hasMark || absence.Off
	if !r.due {
		if len(marked) == 0 {
			return r.refuseBare()
		}
		n, err := session.FetchNode(ctx, r.Session, r.Host.Name) // without an API, there is nothing to do
		r.cordoned = err == nil && n.Annotations[kube.CordonedBy] == gatekeeper.MaintenanceCordon
		return nil
	}
	v := r.Etcd.ProbeSettled(ctx, etcd.Options{ReadOnly: true, NoSpace: true})
	urgent := !v.State.HasQuorum() || r.Admission().Has(gatekeeper.Restore)
	if err := r.survey(ctx, urgent); err != nil {
		return err
	}
	member := slices.ContainsFunc(v.Members, func(m quorum.Member) bool { return m.Name == r.Host.Name && m.Role != quorum.NoRole })
	r.removed = isNode(r.Host) && !r.Facts[r.Host.Name].Node || isMaster(r.Host) && !urgent && !member
	rejoin.GoOnWithoutBare(r.Kit, r.Cluster.Spec.Hosts, r.Host.Name)
	return nil
}

// survey also opens the software for the repairs, if there is time for them and this machine has it.
func (r *comeback) survey(ctx context.Context, urgent bool) error {
	if urgent {
		r.unchecked = "etcd has no quorum or is being rebuilt"
		return r.Survey(ctx)
	}
	withSoftware, err := node.Open(ctx, r.Session)
	if err != nil {
		r.unchecked = "this machine lacks the cluster's software (" + err.Error() + ")"
		return r.Survey(ctx)
	}
	r.Kit = withSoftware
	if !isNode(r.Host) { // a balancer has no version of Kubernetes, and an upgrade may be waiting for it
		return r.Survey(ctx)
	}
	return r.FindStartingPoint(ctx)
}

func (r *comeback) refuseBare() error {
	run := "ha-install apply INVENTORY"
	if isMaster(r.Host) {
		run = "ha-install replace INVENTORY " + r.Host.Name
	}
	return &failure.ConflictError{What: r.Host.Name + " has no files of the cluster", Why: "it was reinstalled, or has never joined", Run: run + ", which joins it"}
}

// check returns the steps whose failure leaves the host out of service.
func (r *comeback) check() []phase.Stage {
	switch {
	case !r.due:
		return nil
	case r.removed:
		text := "warning: the removal of " + r.Host.Name + " was interrupted, so it cannot serve; run ha-install status INVENTORY"
		return []phase.Stage{phase.Chain(hold.Lift(r.Session, r.Host), r.forget(), phase.Announce("report", text, nil))}
	case r.unchecked != "":
		text := "warning: " + r.unchecked + ", so " + r.Host.Name + " starts without checks and repairs; run ha-install apply INVENTORY afterwards"
		return []phase.Stage{phase.One(phase.Announce("urgent", text, nil))}
	}
	own := func(f preflight.Finding) bool { return f.Host == r.Host.Name }
	return []phase.Stage{phase.One(node.PreflightOnly(r.Kit, own))}
}

func (r *comeback) start() phase.Stage {
	kubelet := hold.Release(r.Session, r.Host, hold.Kubelet)
	if r.unchecked != "" {
		return phase.Chain(kubelet, hold.Release(r.Session, r.Host, hold.Keepalived))
	}
	return phase.One(r.keepingClientsAway(kubelet))
}

// repairs are apply's steps for this host. They also bring what the cluster has changed meanwhile.
func (r *comeback) repairs() (phases []phase.Phase) {
	if r.unchecked != "" {
		return nil
	}
	stages := append(node.OpenFirewalls(r.Kit), phase.One(node.InstallSoftware(r.Kit, r.Host)))
	if isNode(r.Host) {
		stages = append(stages, phase.Chain(node.Configure(r.Kit, r.Host), node.Images(r.Kit, r.Host)))
	}
	for _, stage := range stages {
		for _, p := range stage.Phases {
			phases = append(phases, when(p.Host == r.Host.Name, p)...)
		}
	}
	// The other balancers lack a master whose removal was begun, and given up.
	for _, p := range balancer.Update(r.Kit, balancer.NewcomersLast(r.Cluster.Balancers(), r.Facts)).Phases {
		p.Gate = nil // this host's keepalived is still held
		phases = append(phases, when(p.Host == r.Host.Name || isMaster(r.Host), p)...)
	}
	return phases
}

// keepingClientsAway drains a master again before it starts. The first drain has long expired.
func (r *comeback) keepingClientsAway(start phase.Phase) phase.Phase {
	if release := start.Do; isMaster(r.Host) {
		start.Do = func(ctx context.Context) error {
			if !r.otherAPIServersReady(ctx) { // it may be the only one, which its own kubelet then needs too
				return release(ctx)
			}
			_ = r.Each(ctx, r.Cluster.Balancers(), func(ctx context.Context, _ inventory.Host, h host.Host) error { // a balancer that is down sends nobody
				return balancer.APIServerBackend.Drain(ctx, h, r.Host.Name, timing.DrainExpiry)
			})
			return release(ctx)
		}
	}
	return start
}

func (r *comeback) otherAPIServersReady(ctx context.Context) bool {
	return r.Each(ctx, r.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, _ host.Host) error {
		if ih.Name == r.Host.Name {
			return nil
		}
		return r.WithAPIOf(ih, func(ctx context.Context, client *kube.Client) error { return client.Readyz(ctx) })(ctx)
	}) == nil
}

func (r *comeback) preview(ctx context.Context) ([]phase.Stage, error) {
	if r.cordoned {
		return []phase.Stage{r.takePods(ctx)}, nil
	}
	if !r.due || r.removed {
		return nil, nil
	}
	return []phase.Stage{phase.Chain(r.repairs()...), r.start(), r.serve(), r.takePods(ctx), r.end()}, nil
}

// finish starts the host even if a repair has failed, since it may work all the same.
func (r *comeback) finish(ctx context.Context, run *phase.Runner) error {
	if r.cordoned {
		return run.Run(ctx, []phase.Stage{r.takePods(ctx)})
	}
	if !r.due || r.removed {
		return nil
	}
	gaps := run.Run(ctx, []phase.Stage{phase.Chain(r.repairs()...)})
	if interrupted(ctx, gaps) {
		return gaps
	}
	err := r.bringBack(ctx, run)
	if interrupted(ctx, err) {
		return err
	}
	if err == nil && gaps == nil {
		return run.Run(ctx, []phase.Stage{r.end()})
	}
	gaps = phase.Join(gaps, err)
	if err := run.Run(ctx, []phase.Stage{phase.Chain(hold.Lift(r.Session, r.Host), r.forget())}); err != nil {
		return phase.Join(gaps, err)
	}
	return fmt.Errorf("the maintenance of %s has ended, but a step has failed\nwhy: %w\nrun: ha-install status INVENTORY, which names the repair", r.Host.Name, gatekeeper.NoRefusal(gaps))
}

// interrupted reports whether the operator, or another one, has ended the run.
func interrupted(ctx context.Context, err error) bool {
	return err != nil && (ctx.Err() != nil || errors.As(err, new(*phase.StoppedError)))
}

func (r *comeback) bringBack(ctx context.Context, run *phase.Runner) error {
	if err := run.Run(ctx, []phase.Stage{r.start()}); err != nil {
		return err
	}
	if err := renew.Expired(ctx, r.Session, run); err != nil {
		return err
	}
	if err := run.Run(ctx, []phase.Stage{r.serve()}); err != nil {
		return err
	}
	return run.Run(ctx, []phase.Stage{r.takePods(ctx)})
}

// serve proves the host, and gives it clients.
func (r *comeback) serve() phase.Stage {
	s, ih := r.Session, r.Host
	keepalived := hold.Release(s, ih, hold.Keepalived)
	if r.Cluster.Balances(ih) {
		keepalived.Gate = []phase.Check{gate.UnitActive(s, ih, "haproxy"), gate.UnitActive(s, ih, "keepalived"), balancer.OneVIPHolder(r.Kit)}
	}
	return afterStart(slices.Concat(
		when(isNode(ih), proveNode(s, ih)),
		when(isMaster(ih), balancer.ReadmitAfter(r.Kit, ih, "start-kubelet")),
		when(hold.HasKeepalived(r.Cluster, ih), keepalived),
	))
}

// takePods checks the pod network between this Node and those that are ready. No other one is this run's business.
func (r *comeback) takePods(ctx context.Context) phase.Stage {
	if !isNode(r.Host) {
		return phase.Stage{}
	}
	ready := r.Only(func(inventory.Host) bool { return true })
	nodes, _ := session.FetchNodes(ctx, r.Session) // the check reports an API that does not answer
	for _, n := range nodes {
		isReady := func(c corev1.NodeCondition) bool {
			return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
		}
		if n.Name != r.Host.Name && r.Cluster.Spec.Network.CNI.Managed() && !slices.ContainsFunc(n.Status.Conditions, isReady) {
			ready.GoOnWithout(n.Name, "its Node is not ready")
		}
	}
	return afterStart([]phase.Phase{
		cordon.LiftTaint(r.Session, r.Host.Name), // it also keeps the pod network's own pod away
		verifyPods(ready, r.Host),
		cordon.PastDeadWebhooks(r.Session, r.drainer.Uncordon(r.Host)),
	})
}

func (r *comeback) end() phase.Stage {
	return afterStart(append([]phase.Phase{r.forget()}, when(isNode(r.Host), r.drainer.AwaitWorkloads(r.Host.Name))...))
}

func (r *comeback) forget() phase.Phase {
	return phase.Phase{Name: "record", Do: r.forgetAbsence, Explain: explain(phase.ChangeFile, state.MaintenanceRecord.Path, "no longer lists "+r.Host.Name)}
}

// afterStart keeps a plan from asking an API that may come only with the host.
func afterStart(phases []phase.Phase) phase.Stage {
	for i := range phases {
		if phases[i].Done != nil {
			phases[i].After = append(phases[i].After, "start-kubelet")
		}
	}
	return phase.Chain(phases...)
}

func proveNode(s *session.Session, ih inventory.Host) phase.Phase {
	checks := append(hold.Serves(s, ih), inService(s, ih)...)
	return gate.UnlessSick(s, ih, phase.Phase{Name: "prove", Host: ih.Name, Gate: checks, GateTimeout: timing.RestartTimeout})
}
