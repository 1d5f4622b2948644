package reboot

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/hold"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/rehearse"
)

// MaintenanceOptions configure both commands of a maintenance.
type MaintenanceOptions struct {
	Host      inventory.Host
	Reason    string
	Off       bool // the operator confirms that the host is off
	Drain     kube.DrainOptions
	Workloads cordon.Patience
}

func (o MaintenanceOptions) includes(ih inventory.Host) bool { return ih.Name == o.Host.Name }

// maintenance is one run of either command.
type maintenance struct {
	*node.Kit
	MaintenanceOptions
	drainer *cordon.Drainer
}

func newMaintenance(k *node.Kit, o MaintenanceOptions) *maintenance {
	return &maintenance{k, o, &cordon.Drainer{Session: k.Session, Owner: gatekeeper.MaintenanceCordon, Options: o.Drain, Workloads: o.Workloads}}
}

// BeginMaintenance drains a host, and stops its part of the cluster until EndMaintenance.
func BeginMaintenance(o MaintenanceOptions) session.Workflow {
	if o.Off {
		return beginWhileOff(o)
	}
	w := node.OnRunningCluster("maintenance begin", func(ctx context.Context, k *node.Kit) ([]phase.Stage, error) {
		return newMaintenance(k, o).leave(ctx)
	})
	open := w.Open
	w.Includes, w.Open = o.includes, func(ctx context.Context, s *session.Session) (session.Job, error) {
		job, err := open(ctx, s)
		job.KeepsMasters = func() bool { return !isMaster(o.Host) }
		return job, err
	}
	return w
}

func (m *maintenance) leave(ctx context.Context) ([]phase.Stage, error) {
	if a, out := m.Admission().AbsenceOf(m.Host.Name); out && !a.Runs {
		return nil, nil
	}
	if err := m.requireSpare(); err != nil {
		return nil, err
	}
	stop, work := hold.Turn(m.Session, m.Host), rehearse.Work{Drainer: m.drainer}
	if isNode(m.Host) {
		if silent, err := isSilent(ctx, m.Session, m.Host); err != nil {
			return nil, err
		} else if !silent {
			work.Drains = []string{m.Host.Name}
		}
	}
	if m.Cluster.Balances(m.Host) {
		stop.Proofs = []phase.Check{balancer.OneVIPHolder(m.Kit)}
	}
	work.Checks = stop.MayBegin(m.Session)
	next := m.Host.Name + " is out of service, and may be rebooted or powered off\nafterwards, run " + m.absence().Command().String()
	return []phase.Stage{
		phase.One(rehearse.Phase(m.Session, work)),
		phase.One(m.recordAbsence()),
		phase.Chain(when(len(work.Drains) > 0, m.drain())...),
		phase.Chain(stop.Phases(m.Kit)...),
		phase.One(phase.Announce("report", next, nil)),
	}, nil
}

// requireSpare refuses a host that the cluster cannot do without, or that is not part of it.
func (m *maintenance) requireSpare() error {
	name, balancers := m.Host.Name, m.Cluster.BalancingOn(m.Host).Balancers()
	_, bare := m.SplitByInService([]inventory.Host{m.Host})
	switch {
	case m.Facts[name].Marker.Cluster != m.Cluster.Metadata.Name, isNode(m.Host) && len(bare) > 0:
		return &failure.ConflictError{What: name + " is not part of the cluster", Why: "it has not joined", Run: "ha-install status INVENTORY"}
	case isMaster(m.Host) && len(m.Cluster.ControlPlanes()) < controlplane.MinMastersToHarden:
		return &failure.ConflictError{
			What: "the cluster cannot do without " + name, Why: "etcd can lose no member with fewer than three masters",
			Run: "add masters first, or stop the whole cluster with ha-install shutdown INVENTORY",
		}
	case hold.HasKeepalived(m.Cluster, m.Host) && len(m.Remaining(balancers)) < 2:
		return &failure.ConflictError{
			What: "the cluster cannot do without " + name, Why: "no other balancer is in service",
			Run: "add or return another balancer first, or stop the whole cluster with ha-install shutdown INVENTORY",
		}
	}
	return nil
}

func (m *maintenance) absence() state.Absence {
	earlier, _ := m.Admission().AbsenceOf(m.Host.Name)
	return state.Absence{
		Host: m.Host.Name, By: m.Operation.Operator, At: time.Now().UTC().Truncate(time.Second),
		Reason: cmp.Or(m.Reason, earlier.Reason), Off: m.Off,
	}
}

// recordAbsence marks the host last: without its mark, the masters' entry does not count.
func (m *maintenance) recordAbsence() phase.Phase {
	return phase.Phase{
		Name: "record",
		Do: func(ctx context.Context) error {
			a := m.absence()
			if err := m.RecordAbsences(ctx, []string{a.Host}, a); err != nil {
				return err
			}
			_, err := m.On(a.Host).Upload(ctx, host.File{Path: gatekeeper.OutOfServiceFile, Mode: 0o644, Content: []byte(a.String() + "\n")})
			return err
		},
		Explain: explain(phase.ChangeFile, state.MaintenanceRecord.Path, "notes who takes "+m.Host.Name+" out of service, when and why"),
	}
}

// forgetAbsence unmarks the host last, so that a run that is killed here can be repeated.
func (m *maintenance) forgetAbsence(ctx context.Context) error {
	if err := m.RecordAbsences(ctx, []string{m.Host.Name}); err != nil {
		return err
	}
	return system.RunAll(ctx, m.On(m.Host.Name), []string{"rm", "-f", gatekeeper.OutOfServiceFile})
}

// drain leaves the host in service if its pods do not go, unless an earlier run has begun to stop it.
func (m *maintenance) drain() phase.Phase {
	p := m.drainer.Drain(m.Host.Name)
	if _, resumes := m.Admission().AbsenceOf(m.Host.Name); !resumes {
		release := p.Undo
		p.Undo = func(ctx context.Context) error { return errors.Join(release(ctx), m.forgetAbsence(ctx)) }
	}
	return p
}
