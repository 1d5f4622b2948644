package spare

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/admission"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Apart takes the phases of sick hosts out of the serial stages, each into a stage of its own, where a failure
// leaves the host out. The order stays, and a host that was sound still stops the run if its change harms it.
func Apart(sick map[string]error, stages ...phase.Stage) (all []phase.Stage) {
	ofSick := func(p phase.Phase) bool { return sick[p.Host] != nil }
	for _, stage := range stages {
		if stage.Parallel || !slices.ContainsFunc(stage.Phases, ofSick) {
			all = append(all, stage)
			continue
		}
		for _, p := range stage.Phases {
			all = append(all, phase.Stage{Phases: []phase.Phase{p}, Parallel: ofSick(p)})
		}
	}
	return all
}

// DespiteWebhooks returns a step that a dead admission webhook does not stop. Its Do must be safe to repeat.
func DespiteWebhooks(s *session.Session, p phase.Phase) phase.Phase {
	if done := p.Done; done != nil {
		p.Done = func(ctx context.Context) (bool, error) {
			is, err := done(ctx)
			if admission.Unanswered(err) { // it has rejected a dry run
				return false, nil
			}
			return is, err
		}
	}
	if do := p.Do; do != nil {
		p.Do = s.WithAPI(func(ctx context.Context, client *kube.Client) error {
			return admission.DespiteDeadWebhooks(ctx, client, do)
		})
	}
	return p
}

// waitForAll names those of apply's steps that wait for every node. A Node stays ready for a while after its host has
// died, so the first may pass and a later one be the first to miss it.
var waitForAll = []string{"verify", "dns", "data-path", "verify-pods"}

// WatchingVerify is Watching for those steps.
func WatchingVerify(s *session.Session, stages []phase.Stage) []phase.Stage {
	return phase.Wrap(stages, func(p phase.Phase) phase.Phase {
		if slices.Contains(waitForAll, p.Name) {
			return Watching(s, p)
		}
		return p
	})
}

// RunApply runs apply's steps at the end of a repair, whose CanSpare must hold for workers only. They try to repair
// sick workers too, but go on if that fails. Dead webhooks are bypassed meanwhile,
// because they would reject the Node of a joining host.
func RunApply(ctx context.Context, s *session.Session, run *phase.Runner, stages []phase.Stage) error {
	stages = WatchingVerify(s, Apart(Sick(ctx, s, s.Cluster.Workers()), stages...))
	client, err := s.AnyAPI(ctx)
	if err != nil { // the steps wait for it, and say why
		return run.Run(ctx, stages)
	}
	return admission.WithoutDeadWebhooks(ctx, client, run.Notify, func(ctx context.Context) error { return run.Run(ctx, stages) })
}
