package members

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rehearse"
	"github.com/ha-install/ha-install/provision/step/snapshot"
	"github.com/ha-install/ha-install/provision/step/wipe"
	"github.com/ha-install/ha-install/templates/timing"
)

// removeCordonOwner identifies a cordon set by remove.
const removeCordonOwner = "remove"

// ready verifies before any change that the cluster can run without the host. It shows the
// quorum numbers before and after.
func (r *removal) ready() phase.Phase {
	p := phase.Phase{Name: "ready", GateTimeout: timing.RestartTimeout}
	if r.leaving.Role != inventory.RoleWorker {
		balancers := balancer.Hosts(r.remaining.Cluster)
		if r.owned && r.current.Cluster.RunsHAProxy(r.leaving) {
			balancers = append(balancers, r.leaving)
		}
		p.Gate = append(p.Gate, balancer.Unshared(r.current.Session, balancers))
	}
	if r.member.ID == 0 {
		p.Gate = append(p.Gate, gate.QuorumWith(r.remaining.Session, quorum.Want{What: "before any change", Learners: quorum.AnyLearners}))
		if r.owned && r.leaving.Role == inventory.RoleLoadBalancer {
			p.Gate = append(p.Gate, r.othersServe()...)
		}
		return p
	}
	p.Gate = append(p.Gate, phase.Check{Name: "the other masters to hold quorum without " + r.Host, Run: func(ctx context.Context) error {
		op := r.operation()
		v, err := gate.Allow(ctx, r.current.Session, op, quorum.Want{}, etcd.PreGateBudget)
		if err != nil {
			return phase.Final(err)
		}
		d := quorum.Project(v, op)
		return phase.Final(cmp.Or(requireFaultTolerance(v, d, r.Force), requireZonesMayFail(v, d, r.current.Cluster.ZoneByHost(), r.Force)))
	}})
	p.Gate = append(p.Gate, r.othersServe()...)
	return p
}

// othersServe checks that the endpoint works without the host.
func (r *removal) othersServe() (checks []phase.Check) {
	if r.current.Cluster.Balances(r.leaving) {
		for _, ih := range r.remaining.Cluster.Balancers() { // one of them takes the VIP
			checks = append(checks, gate.UnitActive(r.remaining.Session, ih, "keepalived"))
		}
	}
	for _, ih := range r.remaining.Cluster.ControlPlanes() {
		if len(balancer.Hosts(r.remaining.Cluster)) > 0 {
			checks = append(checks, balancer.BackendUp(r.remaining.Session, ih))
		}
	}
	return checks
}

// operation returns the removal of the host's member. An unresponsive member counts as
// live too: we control its host, so it cannot come back.
func (r *removal) operation() quorum.Operation {
	op := quorum.Operation{Kind: quorum.OpRemoveLive, Host: r.Host, ID: r.member.ID, PeerURL: layout.PeerURL(r.leaving), Force: r.Force}
	if r.member.Role == quorum.Learner {
		op.Kind = quorum.OpRemoveLearner
	}
	return op
}

// requireFaultTolerance refuses, unless forced, a removal that drops fault tolerance to zero.
func requireFaultTolerance(v quorum.Verdict, d quorum.Decision, force bool) error {
	if d.Before.CanLose <= 0 || d.After.CanLose > 0 || force {
		return nil
	}
	d.Overrulable = true
	return &quorum.Error{What: d.Op.String(), Verdict: v, Decision: &d,
		Reason: fmt.Sprintf("the cluster can lose %d now, and none afterwards", d.Before.CanLose),
		Run:    "join another master first: add it to the inventory and run ha-install apply INVENTORY; or use --force if this host will rejoin right away"}
}

// requireZonesMayFail refuses, unless forced, a removal after which the loss of a zone would end quorum.
func requireZonesMayFail(v quorum.Verdict, d quorum.Decision, zoneOf map[string]string, force bool) error {
	atStake := quorum.ZonesAtStake(v, d.Op, zoneOf)
	if len(atStake) == 0 || force {
		return nil
	}
	d.Overrulable = true
	return &quorum.Error{What: d.Op.String(), Verdict: v, Decision: &d, Reason: "afterwards, " + atStake[0].String(),
		Run: "join a master in another zone first; or use --force if you will remove a master of " + atStake[0].Zone + " next"}
}

// snapshot takes a backup before the member is removed.
func (r *removal) snapshot() phase.Phase {
	return snapshot.KeepBackup(r.current.Session, r.Backup, "remove "+r.Host, func(context.Context) (bool, error) { return r.member.ID == 0, nil })
}

// canDrain reports whether the host's pods can be evicted. A stopped kubelet cannot terminate
// pods, so those are deleted with the Node.
func (r *removal) canDrain(ctx context.Context) (bool, error) {
	h, err := r.current.Host(r.Host)
	if !r.node || err != nil {
		return false, err
	}
	return system.UnitActive(ctx, h, "kubelet")
}

// rehearse needs no other node to be ready: removing broken hosts one by one is a repair.
func (r *removal) rehearse() phase.Phase {
	work := rehearse.Work{Drainer: r.drainer, ForGood: true}
	if r.drains {
		work.Drains = []string{r.Host}
	}
	return rehearse.Phase(r.current.Session, work)
}

// drain evicts the host's pods, respecting disruption budgets.
func (r *removal) drain() phase.Phase {
	p := r.drainer.Drain(r.Host)
	p.Done = func(ctx context.Context) (bool, error) {
		can, err := r.canDrain(ctx)
		return !can, err
	}
	return p
}

// awaitWorkloads keeps the host until its pods run elsewhere. If they do not, it takes them back.
func (r *removal) awaitWorkloads() phase.Phase {
	p := r.drainer.AwaitWorkloads(r.Host)
	p.Undo = func(ctx context.Context) error { return r.drainer.Release(ctx, r.Host) }
	return p
}

// removeMember removes the etcd member by ID while it still runs. Stopping it first would
// cost a vote.
func (r *removal) removeMember() phase.Phase {
	return phase.Phase{
		Name: "remove-member", Host: r.Host,
		Done: func(context.Context) (bool, error) { return r.member.ID == 0, nil },
		Do: func(ctx context.Context) error {
			if err := controlplane.MoveLeadershipFrom(ctx, r.current.Session, r.leaving); err != nil {
				return err
			}
			if err := controlplane.ShutDownAPIServer(ctx, r.current.On(r.Host), r.leaving); err != nil {
				return err
			}
			if _, err := gate.Allow(ctx, r.current.Session, r.operation(), quorum.Want{}, etcd.PreGateBudget); err != nil {
				return err
			}
			_, err := r.current.Etcd.Do(ctx, r.operation(), quorum.Want{Watch: gate.ReportWaiting(ctx)}, etcd.PreGateBudget)
			return err
		},
		Gate:        []phase.Check{gate.QuorumWhileJoining(r.remaining.Session, "without "+r.Host)},
		GateTimeout: timing.RestartTimeout,
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			d := quorum.Project(r.current.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}), r.operation())
			return []phase.Change{{
				Kind: phase.ChangeMembership, Name: r.Host,
				Text:    "member " + r.member.ID.String() + " is removed by its ID, before anything on the host is stopped",
				Figures: gate.QuorumFigures(d.Before, d.After),
			}}, nil
		},
	}
}

// clean removes all cluster state from the host. It moves keys and data aside.
func (r *removal) clean() phase.Phase {
	p := node.Reset(r.current, r.leaving)
	p.Name = "clean"
	if resetNode := p.Do; r.current.Cluster.RunsHAProxy(r.leaving) && !r.current.Cluster.Balances(r.leaving) { // else it has retired
		p.Do = func(ctx context.Context) error {
			if err := resetNode(ctx); err != nil {
				return err
			}
			return balancer.Reset(r.current, r.leaving).Do(ctx)
		}
	}
	p.Done = func(context.Context) (bool, error) { return !r.owned, nil }
	p.Explain = phase.Explains(phase.Change{
		Kind: phase.ChangeClean, Name: r.Host,
		Text: "kubelet and containers are stopped; /etc/kubernetes and etcd's data are moved aside",
	})
	return p
}

// deleteNode deletes the Node once nothing on the host can register it again.
func (r *removal) deleteNode() phase.Phase {
	return node.Delete(r.remaining, r.Host, func() bool { return r.node })
}

// markRemoved marks the host as removed. It can then join any cluster, and an apply that still
// lists it reports the rejoin. Until then, an interrupted removal reruns in full.
func (r *removal) markRemoved() phase.Phase {
	return phase.Phase{
		Name: "release", Host: r.Host,
		Done: func(context.Context) (bool, error) { return !r.owned, nil },
		Do: func(ctx context.Context) error {
			h := r.current.On(r.Host)
			if err := system.RunAll(ctx, h, []string{"rm", "-rf", layout.StateDir + "/kubeadm", layout.StateDir + "/manifests", layout.StateDir + "/owed", state.RestoreRecord.Path, layout.RestoreDir}); err != nil {
				return err
			}
			note := state.Marker{Removed: fmt.Sprintf("from cluster %s, %s by %s", r.current.Cluster.Metadata.Name, time.Now().UTC().Format(time.RFC3339), r.current.Operation.Operator)}
			if err := system.WriteJSON(ctx, h, layout.MarkerFile, 0o644, note); err != nil {
				return err
			}
			phase.Tell(ctx, stillListedWarning(r.Host))
			return nil
		},
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeFile, Name: layout.MarkerFile, Text: "says that the host was taken out"}),
	}
}

// wipe comes last, once the cluster has proved that it works without the host.
func (r *removal) wipe() phase.Phase {
	switch {
	case !r.owned && !r.released:
		return phase.Phase{Name: "wipe", Host: r.Host}
	case r.KeepSecrets:
		text := wipe.Kept([]inventory.Host{r.leaving}, "of --keep-secrets") + "\n  To delete them, run remove again without that flag."
		return phase.Announce("keep-secrets", text, nil)
	}
	masters := r.remaining.Cluster.ControlPlanes()
	p := wipe.Leaver{Session: r.current.Session, Host: r.leaving, Staying: masters, Directory: r.Backup.Directory}.Phase()
	if r.owned { // a plan cannot see yet what the host will move aside
		p.Done = nil
	}
	return p
}

// stillListedWarning reminds the operator to update the inventory.
func stillListedWarning(name string) string {
	return name + " is out of the cluster but still in the inventory: delete its lines there, or the next ha-install apply INVENTORY joins it again"
}
