package drill

import (
	"context"
	"errors"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Run injects failures into a running cluster, one at a time. For each it measures the
// effect on clients, repairs it, and waits for a healthy cluster. It returns the
// measurements even on error. Every host must be reachable.
func Run(ctx context.Context, s *session.Session, o Options, run *phase.Runner) (Report, error) {
	d := &drillRun{Session: s, options: o, report: Report{
		Schema: Schema, Cluster: s.Cluster.Metadata.Name, Began: time.Now().UTC(), Thresholds: o.Thresholds,
	}}
	w := session.Workflow{Verb: "drill", Open: func(context.Context, *session.Session) (session.Job, error) {
		return session.Job{Then: d.run}, s.RequireAll()
	}}
	err := w.Run(ctx, s, nil, run)
	d.report.Ended = time.Now().UTC()
	if err != nil {
		d.report.Error = err.Error()
	}
	d.report.Conclude()
	return d.report, err
}

// Preview returns a workflow whose plan shows the drill. It is not for running: only Run measures and cleans up.
func Preview(o Options) session.Workflow {
	return session.Workflow{Verb: "drill", Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		d := &drillRun{Session: s, options: o}
		return session.Job{Stages: d.stages}, s.RequireAll()
	}}
}

func (d *drillRun) run(ctx context.Context, run *phase.Runner) (err error) {
	defer func() { err = errors.Join(err, d.deleteNamespace(ctx, run)) }()
	return run.Run(ctx, d.stages())
}

func (d *drillRun) stages() []phase.Stage {
	return []phase.Stage{
		phase.One(d.ready()),
		phase.One(d.createNamespace()),
		phase.InSequence(d.options.Scenarios, d.scenario),
	}
}

// ready requires a healthy cluster before the first failure.
func (d *drillRun) ready() phase.Phase {
	return phase.Phase{Name: "ready", Gate: []phase.Check{gate.Quorum(d.Session, "drill"), d.clusterHealthy()}}
}

// scenario checks quorum, runs one failure scenario, and waits for full recovery.
func (d *drillRun) scenario(sc Scenario) phase.Phase {
	return phase.Phase{
		Name:        "drill-" + sc.Name,
		Needs:       []phase.Check{gate.Quorum(d.Session, "drill "+sc.Name)},
		Do:          func(ctx context.Context) error { return d.runScenario(ctx, sc) },
		Gate:        []phase.Check{d.clusterHealthy(), gate.Quorum(d.Session, "after drill "+sc.Name)},
		GateTimeout: drillRecoveryTimeout,
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: phase.ChangeRun, Name: "a failure", Text: sc.Fails}}, nil
		},
	}
}
