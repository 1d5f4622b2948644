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
	"github.com/ha-install/ha-install/templates/timing"
)

// Options are what apply takes beside the inventory.
type Options struct {
	Consent   addons.Consent  // to what may be deleted
	Workloads cordon.Patience // for the pods that leave a Node before it gets a taint
}

// Workflow converges the hosts on the inventory. It installs and verifies a cluster,
// finishes an interrupted run, or changes nothing. It goes on without a few bad workers,
// and names them in its error.
func Workflow(o Options) session.Workflow {
	return session.Workflow{Verb: "apply", Open: func(ctx context.Context, s *session.Session) (session.Job, error) {
		s.AllowDropouts()
		k, err := node.Open(ctx, s)
		if err != nil {
			return session.Job{}, err
		}
		missing, err := readOptional(ctx, k)
		first := &opening{Kit: k}
		return session.Job{
			Asks:         func(ctx context.Context, ih inventory.Host, q *look.Questions) { asks(ctx, k, ih, q) },
			WarmUp:       first.warmUp,
			Begin:        first.begin,
			Safe:         func() bool { return first.urgent.joins || len(first.urgent.steps) > 0 },
			KeepsMasters: func() bool { return len(bareMasters(k)) == 0 },
			Stages:       func() []phase.Stage { return first.urgent.before(ownStages(first, o, missing)) },
			Inputs:       k.PlanInputs,
		}, err
	}}
}

func ownStages(first *opening, o Options, missing unavailable) []phase.Stage {
	k := first.Kit
	switch limited := k.Admission().Limit != nil; {
	case limited && first.urgent.joins:
		return joinOnly(k, missing.lacks).Step(notApplied(k))
	case limited:
		return phase.List{}.Step(notApplied(k))
	}
	in := install{Kit: k, lacks: missing.lacks, workloads: o.Workloads, decayed: first.decayed}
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
