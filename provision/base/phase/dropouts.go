package phase

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// Dropouts decides which hosts a workflow can do without. Their later phases do not run.
type Dropouts interface {
	// LeaveOut leaves all these hosts out and returns true, or none.
	LeaveOut(failed map[string]error) bool
	// LeftOut returns why each host was left out.
	LeftOut() map[string]error
}

// LeftOutKey is the key, in a notice's Data, for the names of hosts that were just left out.
const LeftOutKey = "leftOut"

func leftOut(d Dropouts) map[string]error {
	if d == nil {
		return nil
	}
	return d.LeftOut()
}

// excused reports whether the hosts of a parallel stage's failed phases were left out. A serial
// stage changes hosts in service, and must not roll on after a failure.
func excused(ctx context.Context, d Dropouts, s Stage, errs []error) bool {
	failed := map[string]error{}
	for i, err := range errs {
		if err != nil && err != errStopped {
			failed[s.Phases[i].Host] = err
		}
	}
	return d != nil && s.Parallel && ctx.Err() == nil && len(failed) > 0 && d.LeaveOut(failed)
}

// announceLeftOut emits a notice for the hosts that were left out since the last call.
func (r *Runner) announceLeftOut() {
	now := leftOut(r.Dropouts)
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(now)), func(name string) bool { return r.leftOut[name] != nil })
	if r.leftOut = now; len(names) > 0 {
		r.emit(Event{Kind: Notice, Message: "going on without " + strings.Join(names, ", "), Data: Data{LeftOutKey: names}})
	}
}
