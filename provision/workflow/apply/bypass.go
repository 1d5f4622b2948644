package apply

import (
	"context"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube/admission"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/timing"
)

// hasBypass reports whether a killed repair has left a tenant's webhook bypassed. Without an answer, the next run asks again.
func hasBypass(ctx context.Context, k *node.Kit) bool {
	ctx, cancel := timing.WithTimeout(ctx, surveyNodesLimit, timing.SurveyTrips)
	defer cancel()
	left, err := session.FromAPI(k.Session, admission.BypassLeft)(ctx)
	return left && err == nil
}

func endBypass(k *node.Kit) phase.Phase {
	return phase.Phase{
		Name: "restore-webhooks", Do: k.WithAPI(admission.EndBypass),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "admission webhooks", Text: "no longer bypassed, as an interrupted repair has left them"}),
	}
}
