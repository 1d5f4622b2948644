package apply

import (
	"cmp"
	"context"
	"fmt"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/workflow/timers"
)

// unavailable is what this machine cannot supply, and no host needs to run.
type unavailable struct {
	addons, timers error
	lacks          timers.Lacks // which of the timers
}

// readOptional reads the addons, and checks what the timers need. A changed inventory needs both before the first
// change. With the last applied one, the run is a repair, which must work from whatever machine is at hand.
func readOptional(ctx context.Context, k *node.Kit) (u unavailable, err error) {
	k.Addons, u.addons = inputs.Addons(ctx, k.Session)
	u.lacks, u.timers = timers.CheckTimers(ctx, k.Session)
	first := cmp.Or(u.addons, u.timers)
	if first == nil {
		return u, nil
	}
	if last, _ := k.LastApplied(ctx); ctx.Err() != nil || !isApplied(k, last) { // the masters that answer stand in
		return u, first
	}
	if u.addons != nil {
		k.Addons = nil
	}
	u.lacks, err = timers.FindLacks(ctx, k.Session)
	return u, err
}

// isApplied reports whether the inventory is the one in the masters' record, which may be nil.
func isApplied(k *node.Kit, last *applied.Record) bool {
	return last.Has(applied.DocumentOf(k.Cluster))
}

// stages fail the run at its end. They are gates, so a plan fails only if it has nothing to repair.
func (u unavailable) stages() (all []phase.Stage) {
	for _, part := range []struct {
		name string
		why  error
	}{{"addons", u.addons}, {"timers", u.timers}} {
		if part.why == nil {
			continue
		}
		all = append(all, phase.One(phase.Phase{Name: part.name, Gate: []phase.Check{{Name: "the " + part.name, Run: func(context.Context) error {
			return phase.Final(fmt.Errorf("apply has left the %s as they are, because this machine cannot supply them\n%w", part.name, part.why))
		}}}}))
	}
	return all
}
