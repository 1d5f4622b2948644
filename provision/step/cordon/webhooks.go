package cordon

import (
	"context"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/admission"
	"github.com/ha-install/ha-install/provision/run/session"
)

// PastDeadWebhooks returns a step that lifts cordons, for a repair. A webhook that guards Nodes may be waiting
// for one of them to take its pod, so the step bypasses it while it does not answer.
func PastDeadWebhooks(s *session.Session, p phase.Phase) phase.Phase {
	done, do := p.Done, p.Do
	p.Done = func(ctx context.Context) (bool, error) {
		if is, err := done(ctx); !is || err != nil {
			return false, err
		}
		left, err := session.FromAPI(s, admission.BypassLeft)(ctx)
		return !left && err == nil, err
	}
	p.Do = func(ctx context.Context) error { return despiteDeadWebhooks(ctx, s, do) }
	return p
}

func despiteDeadWebhooks(ctx context.Context, s *session.Session, write func(context.Context) error) error {
	client, err := s.AnyAPI(ctx)
	if err != nil {
		return err
	}
	return admission.DespiteDeadWebhooks(ctx, client, write)
}
