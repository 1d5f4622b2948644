package recovery

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/internal/spare"
	"github.com/ha-install/ha-install/provision/phase"
)

// findSick notes the masters that a rebuild stops and leaves out, because they could not start again. Their data
// still counts. It notes none if no other master is left, or during a change of addresses: the rebuild then refuses.
func (rc *recovery) findSick(ctx context.Context) {
	installed := slices.DeleteFunc(rc.Cluster.ControlPlanes(), func(ih inventory.Host) bool {
		m := rc.seen[ih.Name]
		return m.MissingFile != "" || m.Marker.CASHA256 == "" || m.Bare()
	})
	rc.sick = spare.Sick(ctx, rc.Session, installed)
	resumes := rc.note != nil && !rc.note.Done
	if len(rc.sick) == len(installed) || rc.moved && !resumes {
		rc.sick = nil
	}
}

// reportSick returns the error of a rebuild that has finished without sick masters.
func (rc *recovery) reportSick() error {
	if !rc.way.rebuilds() || len(rc.sick) == 0 {
		return nil
	}
	var all []error
	names := slices.Sorted(maps.Keys(rc.sick))
	for _, name := range names {
		all = append(all, failure.OnHost(name, rc.sick[name]))
	}
	return fmt.Errorf("recover has finished, but without %s\nwhy: %w\nrun: ha-install status INVENTORY, which names the repair",
		strings.Join(names, ", "), phase.Join(all...))
}

// despiteSickBalancer lets a master take part whose HAProxy cannot be repaired by new files. The restore
// reports that at its end.
func (rc *recovery) despiteSickBalancer(ih inventory.Host, p phase.Phase) phase.Phase {
	if rc.sickBalancers[ih.Name] == nil {
		return p
	}
	done, install := p.Done, p.Do
	p.Gate = nil // the restore looks at the balancers once the API servers run
	p.Done = func(ctx context.Context) (bool, error) {
		is, err := done(ctx)
		return is && err == nil, ctx.Err()
	}
	p.Do = func(ctx context.Context) error {
		err := install(ctx)
		if err == nil || ctx.Err() != nil {
			return err
		}
		phase.Tell(ctx, "warning: the balancer of "+ih.Name+" still lists the masters that are left out, so keep them off: "+err.Error())
		if spare.NotMaster(ih) {
			return err
		}
		return nil
	}
	return p
}
