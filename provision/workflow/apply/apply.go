package apply

import (
	"context"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/look"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/addons"
	"github.com/ha-install/ha-install/provision/step/cordon"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/workflow/upgrade"
	"github.com/ha-install/ha-install/templates/timing"
)

// Options are what apply takes beside the inventory.
type Options struct {
	Consent   addons.Consent  // to what may be deleted
	Workloads cordon.Patience // for the pods that leave a Node before it gets a taint
	// Rollout is for changed settings. apply itself chooses the backup, and takes Workloads from above.
	Rollout upgrade.Options
	// Postponed, if set, gets the sentence that says which settings a run has left to another command.
	Postponed func(string)
}

// Workflow converges the hosts on the inventory. It installs and verifies a cluster,
// rolls out changed settings, finishes an interrupted run, or changes nothing. It goes on without
// a few bad workers, and names them in its error.
func Workflow(o Options) session.Workflow {
	return session.Workflow{Verb: "apply", Open: func(ctx context.Context, s *session.Session) (session.Job, error) {
		s.AllowDropouts()
		k, err := node.Open(ctx, s)
		if err != nil {
			return session.Job{}, err
		}
		missing, err := readOptional(ctx, k)
		first := newOpening(k, o, missing)
		return session.Job{
			Asks:         func(ctx context.Context, ih inventory.Host, q *look.Questions) { asks(ctx, k, ih, q) },
			WarmUp:       first.warmUp,
			Begin:        first.begin,
			Safe:         func() bool { return first.urgent.joins || len(first.urgent.steps) > 0 || first.settings.first != nil },
			KeepsMasters: func() bool { return len(bareMasters(k)) == 0 },
			Stages:       first.stages,
			Then:         first.runRest,
			Preview:      first.previewRest,
			Inputs:       k.PlanInputs,
		}, err
	}}
}

func (o *opening) stages() []phase.Stage {
	if o.settings.first != nil {
		return o.urgent.before(o.settings.first)
	}
	return o.urgent.before(ownStages(o))
}

// runRest rolls out the settings. After a rollout that went first, it begins anew, and runs apply's own steps.
func (o *opening) runRest(ctx context.Context, run *phase.Runner) error {
	if o.settings.first == nil {
		return o.settings.run(ctx, run, run.Tally().Changed > 0)
	}
	ctx = phase.WithReadings(ctx)
	if err := o.Readmit(ctx); err != nil {
		return err
	}
	o.AllowDropouts()
	next := newOpening(o.Kit, o.settings.options, o.missing)
	if err := next.survey(ctx); err != nil {
		return err
	}
	if err := run.Run(ctx, next.stages()); err != nil {
		return err
	}
	return next.runRest(ctx, run)
}

func (o *opening) previewRest(ctx context.Context) ([]phase.Stage, error) {
	if o.settings.first != nil {
		return ownStages(o), nil
	}
	return o.settings.preview(ctx, len(o.urgent.steps) > 0 || len(where(o.Kit, o.Cluster.Nodes(), needsNode)) > 0)
}

func ownStages(first *opening) []phase.Stage {
	k, o, missing := first.Kit, first.settings.options, first.missing
	switch limited := k.Admission().Limit != nil && first.settings.first == nil; {
	case limited && first.urgent.joins:
		return joinOnly(k, missing.lacks).Step(notApplied(k))
	case limited:
		return phase.List{}.Step(notApplied(k))
	}
	in := install{Kit: k, lacks: missing.lacks, workloads: o.Workloads, decayed: first.decayed, rollsOut: first.settings.due()}
	var installAddons, reportAddons phase.List // only apply has them: a repair must neither wait for addons, nor remove any
	if missing.addons == nil {                 // otherwise all addons would seem to be dropped
		var consented phase.Check
		consented, installAddons, reportAddons = addons.Steps(k, o.Consent, isApplied(k, k.Admission().Applied))
		in.checks = []phase.Check{consented}
	}
	networkIsAddon := k.Cluster.Spec.Network.CNI.Plugin == inventory.CNINone
	in.hooks = Hooks{
		AfterMarking: liftShutdownCordons(k, first.staleCordons),
		BeforePods:   phase.List{}.AppendWhen(networkIsAddon, installAddons...),
	}
	return lookingAhead(k, in.stages().
		Append(liftOtherCordons(k, first.staleCordons)...).
		StepWhen(first.bypassLeft, endBypass(k)).
		AppendWhen(!networkIsAddon, installAddons...).
		Append(reportAddons...).
		Append(missing.stages()...))
}

// slowPreflight is far more than a preflight takes, unless a host is overwhelmed by the look-ahead.
const slowPreflight = 10 * time.Second

// lookingAhead checks all steps side by side if the survey found every host in the cluster.
func lookingAhead(k *node.Kit, stages []phase.Stage) []phase.Stage {
	if _, bare := k.SplitByInService(k.Remaining(k.Cluster.Nodes())); !k.Established || len(bare) > 0 {
		return stages
	}
	stages, end := phase.LookAhead(stages, k.Session, timing.ForHosts(slowPreflight, len(k.Cluster.Spec.Hosts)))
	k.Defer(end)
	return stages
}
