package reboot

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/spare"
)

// beginWhileOff takes a node out of service that is off already. It stops nothing, so it needs only quorum, and no
// other host: a rack may have lost its power.
func beginWhileOff(o MaintenanceOptions) session.Workflow {
	open := func(_ context.Context, s *session.Session) (session.Job, error) {
		m := newMaintenance(&node.Kit{Session: s}, o)
		var stages []phase.Stage
		begin := func(ctx context.Context) (err error) {
			stages, err = m.leaveWhileOff(ctx)
			return err
		}
		job := session.Job{Begin: begin, Stages: func() []phase.Stage { return stages }, KeepsMasters: func() bool { return true }}
		return job, m.requireOff()
	}
	return session.Workflow{Verb: "maintenance begin", Includes: o.includes, Needs: func(inventory.Host) bool { return false }, Open: open}
}

// requireOff makes the refusals that need no probe.
func (m *maintenance) requireOff() error {
	name := m.Host.Name
	switch {
	case !isNode(m.Host):
		return &failure.ConflictError{
			What: name + " is a balancer", Why: "--off moves a node's pods and volumes, and a balancer has none", Run: "ha-install status INVENTORY",
		}
	case m.Down()[name] == nil:
		return &failure.ConflictError{
			What: name + " is not off", Why: "it accepts a login, so its pods may still write to their volumes",
			Run: "ha-install maintenance begin INVENTORY " + name + ", which drains it",
		}
	case len(m.Connected(m.Cluster.ControlPlanes())) == 0:
		return &failure.ConflictError{What: "no master answers", Why: "only a running cluster can move pods", Run: "ha-install status INVENTORY"}
	}
	return nil
}

func (m *maintenance) leaveWhileOff(ctx context.Context) ([]phase.Stage, error) {
	n, err := session.FetchNode(ctx, m.Session, m.Host.Name)
	if err != nil {
		return nil, err
	}
	if a, out := m.Admission().AbsenceOf(m.Host.Name); out && a.Off && kube.IsOutOfService(n) {
		return nil, nil
	}
	off := []inventory.Host{m.Host}
	noQuorum := func(v quorum.Verdict) error {
		return &quorum.Error{What: "maintenance begin", Reason: "pods cannot move without quorum", Verdict: v, Run: "ha-install status INVENTORY"}
	}
	next := m.Host.Name + " is out of service\nwhen it is on again, run " + m.absence().Command().String()
	release := cordon.ReleasePods(m.Session, []string{m.Host.Name}, liveness.StillDead(m.Session, off, false))
	stages := phase.List{}.
		Step(liveness.ConfirmDead(m.Session, off, noQuorum)).
		Step(m.recordOff()).
		Step(spare.DespiteWebhooks(m.Session, m.cordonOff())).
		Step(spare.DespiteWebhooks(m.Session, release)).
		Step(phase.Announce("report", next, nil))
	return phase.Wrap(stages, onTheCluster), nil
}

// onTheCluster keeps a step from being skipped, as those of a host that the run goes on without are.
func onTheCluster(p phase.Phase) phase.Phase {
	p.Host = ""
	return p
}

// recordOff writes only to the masters, whose entry then counts without the host's mark.
func (m *maintenance) recordOff() phase.Phase {
	return phase.Phase{
		Name:    "record",
		Do:      func(ctx context.Context) error { return m.RecordAbsences(ctx, []string{m.Host.Name}, m.absence()) },
		Explain: explain(phase.ChangeFile, state.MaintenanceRecord.Path, "notes who takes "+m.Host.Name+" out of service, when and why"),
	}
}

// cordonOff keeps pods away between the end of the taint and the proof of the pod network.
func (m *maintenance) cordonOff() phase.Phase {
	return phase.Phase{
		Name: "cordon",
		Do: m.WithAPI(func(ctx context.Context, client *kube.Client) error {
			return client.Cordon(ctx, m.Host.Name, gatekeeper.MaintenanceCordon)
		}),
		Explain: explain(phase.ChangeObject, "Node "+m.Host.Name, "takes no new pods"),
	}
}
