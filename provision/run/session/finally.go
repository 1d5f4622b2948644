package session

import (
	"context"
	"maps"
	"slices"

	"github.com/ha-install/ha-install/provision/base/phase"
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
	s.admission.finished = failed == nil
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

// Afterwards adds work that follows the running workflow, once the lock is free. It replaces earlier work of that name.
// The work cannot fail the run. finished is false if a step has failed, or the run was cancelled.
func (s *Session) Afterwards(name string, work func(ctx context.Context, tell func(string), finished bool)) {
	if s.admission == nil {
		return
	}
	if s.admission.afterwards == nil {
		s.admission.afterwards = map[string]func(context.Context, func(string), bool){}
	}
	s.admission.afterwards[name] = work
}

func (s *Session) runAfterwards(ctx context.Context, tell func(string)) {
	all := s.admission.afterwards
	s.admission.afterwards = nil
	for _, name := range slices.Sorted(maps.Keys(all)) {
		all[name](ctx, tell, s.admission.finished && ctx.Err() == nil)
	}
}
