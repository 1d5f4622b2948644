package reboot

import (
	"context"
	"maps"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/gatekeeper"
	"github.com/ha-install/ha-install/provision/internal/hold"
	"github.com/ha-install/ha-install/provision/internal/rejoin"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/layout"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/preflight"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/renew"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// EndMaintenance checks and repairs a host that is out of service, starts it, and proves it before it gets
// clients and pods. It needs no other host and no quorum, because this host may be what quorum lacks.
func EndMaintenance(o MaintenanceOptions) session.Workflow {
	return session.Workflow{Verb: "maintenance end", Includes: o.includes, Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		for name, err := range maps.Clone(s.Down()) {
			if name != o.Host.Name {
				s.GoOnWithout(name, err.Error())
			}
		}
		r := &comeback{maintenance: newMaintenance(&node.Kit{Session: s}, o)}
		return session.Job{
			Begin: r.begin, Stages: r.start, Then: r.finish,
			Safe:    func() bool { return !isNode(o.Host) }, // a restore cannot end without a balancer
			Preview: func(context.Context) ([]phase.Stage, error) { return r.proofs(), nil },
		}, s.RequireAll()
	}}
}

// comeback is one run of EndMaintenance.
type comeback struct {
	*maintenance
	due     bool
	urgent  bool // there is no quorum, or a restore is unfinished
	removed bool // an interrupted remove has taken its member or its files
}

func (r *comeback) begin(ctx context.Context) (err error) {
	marked, err := r.On(r.Host.Name).Stat(ctx, gatekeeper.OutOfServiceFile, layout.MarkerFile)
	if err != nil {
		return err
	}
	if _, r.due = marked[gatekeeper.OutOfServiceFile]; !r.due {
		if len(marked) == 0 {
			return r.refuseBare()
		}
		return nil
	}
	v := r.Etcd.ProbeSettled(ctx, etcd.Options{ReadOnly: true, NoSpace: true})
	if r.urgent = !v.State.HasQuorum() || r.Admission().Has(gatekeeper.Restore); r.urgent {
		err = r.Survey(ctx)
	} else if r.Kit, err = node.Open(ctx, r.Session); err == nil {
		err = r.FindStartingPoint(ctx)
	}
	if err != nil {
		return err
	}
	member := slices.ContainsFunc(v.Members, func(m quorum.Member) bool { return m.Name == r.Host.Name && m.Role != quorum.NoRole })
	r.removed = isNode(r.Host) && !r.Facts[r.Host.Name].Node || isMaster(r.Host) && !r.urgent && !member
	rejoin.GoOnWithoutBare(r.Kit, r.Cluster.Spec.Hosts, r.Host.Name)
	return nil
}

func (r *comeback) refuseBare() error {
	run := "ha-install apply INVENTORY"
	if isMaster(r.Host) {
		run = "ha-install replace INVENTORY " + r.Host.Name
	}
	return &failure.ConflictError{What: r.Host.Name + " has no files of the cluster", Why: "it was reinstalled, or has never joined", Run: run + ", which joins it"}
}

func (r *comeback) start() []phase.Stage {
	if !r.due {
		return nil
	}
	start := hold.Release(r.Session, r.Host, hold.Kubelet)
	if r.removed {
		text := "warning: the removal of " + r.Host.Name + " was interrupted, so it cannot serve; run ha-install status INVENTORY"
		return []phase.Stage{phase.Chain(hold.Lift(r.Session, r.Host), r.forget(), phase.Announce("report", text, nil))}
	}
	if r.urgent {
		text := "warning: etcd has no quorum or is being rebuilt, so " + r.Host.Name + " starts without checks and repairs; run ha-install apply INVENTORY afterwards"
		return []phase.Stage{phase.Chain(phase.Announce("urgent", text, nil), start, hold.Release(r.Session, r.Host, hold.Keepalived))}
	}
	own := func(f preflight.Finding) bool { return f.Host == r.Host.Name }
	return []phase.Stage{phase.One(node.PreflightOnly(r.Kit, own)), phase.Chain(r.repairs()...), phase.One(r.keepingClientsAway(start))}
}

// repairs are apply's steps for this host. They also bring what the cluster has changed meanwhile.
func (r *comeback) repairs() (phases []phase.Phase) {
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

func (r *comeback) finish(ctx context.Context, run *phase.Runner) error {
	if !r.due || r.removed {
		return nil
	}
	if err := renew.Expired(ctx, r.Session, run); err != nil {
		return err
	}
	return run.Run(ctx, r.proofs())
}

func (r *comeback) proofs() []phase.Stage {
	if !r.due || r.removed {
		return nil
	}
	s, ih := r.Session, r.Host
	keepalived := hold.Release(s, ih, hold.Keepalived)
	if r.Cluster.Balances(ih) {
		keepalived.Gate = []phase.Check{gate.UnitActive(s, ih, "haproxy"), gate.UnitActive(s, ih, "keepalived"), balancer.OneVIPHolder(r.Kit)}
	}
	return []phase.Stage{phase.Chain(afterStart(slices.Concat(
		when(isNode(ih), proveNode(s, ih)),
		when(isMaster(ih), balancer.ReadmitAfter(r.Kit, ih, "start-kubelet")),
		when(hold.HasKeepalived(r.Cluster, ih), keepalived),
		when(isNode(ih), verifyPods(s, ih), r.drainer.Uncordon(ih)),
		[]phase.Phase{r.forget()},
		when(isNode(ih), r.drainer.AwaitWorkloads(ih.Name)),
	))...)}
}

func (r *comeback) forget() phase.Phase {
	return phase.Phase{Name: "record", Do: r.forgetAbsence, Explain: explain(phase.ChangeFile, gatekeeper.MaintenanceFile, "no longer lists "+r.Host.Name)}
}

// afterStart keeps a plan from asking an API that may come only with the host.
func afterStart(phases []phase.Phase) []phase.Phase {
	for i := range phases {
		if phases[i].Done != nil {
			phases[i].After = append(phases[i].After, "start-kubelet")
		}
	}
	return phases
}

func proveNode(s *session.Session, ih inventory.Host) phase.Phase {
	p := phase.Phase{Name: "prove", Host: ih.Name, Gate: append(hold.Serves(s, ih), inService(s, ih)...), GateTimeout: timing.RestartTimeout}
	if isMaster(ih) {
		return gate.Watched(s, ih, p)
	}
	return p
}
