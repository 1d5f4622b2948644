package node

import (
	"context"

	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/session"
)

// OnRunningCluster returns a workflow that needs every host and a running cluster, but
// no bundle. decide returns its stages.
func OnRunningCluster(verb string, decide func(context.Context, *Kit) ([]phase.Stage, error)) session.Workflow {
	return session.Workflow{Verb: verb, Open: func(_ context.Context, s *session.Session) (session.Job, error) {
		k := &Kit{Session: s}
		var stages []phase.Stage
		begin := func(ctx context.Context) (err error) {
			if err := k.FindStartingPoint(ctx); err != nil {
				return err
			}
			if !k.Established {
				return &failure.ConflictError{
					What: "there is no running cluster on the hosts of the inventory",
					Why:  "no master is marked as part of it",
					Run:  "ha-install apply INVENTORY, which creates it",
				}
			}
			stages, err = decide(ctx, k)
			return err
		}
		return session.Job{Begin: begin, Stages: func() []phase.Stage { return stages }, Inputs: k.PlanInputs}, s.RequireAll()
	}}
}
