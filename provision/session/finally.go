package session

import (
	"context"

	"github.com/ha-install/ha-install/provision/phase"
)

// Finally sets the last work of the running workflow, and replaces an earlier one. Run calls it under the
// lock, with the error of the steps or nil. A plan and a cancelled run do not call it; a plan ends with preview instead.
func (s *Session) Finally(work func(ctx context.Context, run *phase.Runner, failed error) error, preview ...phase.Stage) {
	if s.admission != nil {
		s.admission.finally, s.admission.finalPreview = work, preview
	}
}

// finish runs the last work. The steps' own error comes before that work's.
func (s *Session) finish(ctx context.Context, run *phase.Runner, failed error) error {
	if s.admission.finally == nil || ctx.Err() != nil {
		return failed
	}
	err := s.admission.finally(ctx, run, failed)
	if failed == nil {
		return err
	}
	if err != nil {
		run.Notify("warning: " + err.Error())
	}
	return failed
}
