package autobackup

import (
	"context"
	"errors"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/internal/declared"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/templates"
)

// renewalProgram is program, with an error that speaks of renewal.
func renewalProgram(ctx context.Context, s *session.Session, ih inventory.Host) (host.File, error) {
	f, err := program(ctx, s, ih)
	if unfit, is := errors.AsType[*failure.ConflictError](err); is {
		err = &failure.ConflictError{
			What: "the masters need this program to renew their certificates, and cannot run it", Why: unfit.Why,
			Run: unfit.Run + "; or set spec.certificates.autoRenew to false",
		}
	}
	return f, err
}

// RenewalStages gives every master the timer that renews its certificates, if the inventory asks for
// it. Otherwise it removes the timer from the masters that have one.
func RenewalStages(k *node.Kit) []phase.Stage {
	masters := k.Cluster.ControlPlanes()
	if k.Cluster.Spec.Certificates.AutoRenew {
		return []phase.Stage{k.InSequence(masters, renewalTimer(k.Cluster).install)}
	}
	if masters = slices.DeleteFunc(masters, func(ih inventory.Host) bool { return !k.Facts[ih.Name].HasRenewalTimer() }); len(masters) == 0 {
		return nil
	}
	return []phase.Stage{k.InParallel(masters, removeRenewalTimer)}
}

func renewalTimer(c *inventory.Cluster) timer {
	return timer{
		phase: node.RenewalTimerPhase, units: []string{templates.RenewalTimer}, check: renewalCheck, program: renewalProgram,
		declare: func(_ context.Context, d declared.Host, labelled bool) (declared.Set, error) {
			return d.Renewal(labelled)
		},
		annotate: func(_ context.Context, changes []phase.Change) ([]phase.Change, error) { // a schedule has brought the program by then
			return slices.DeleteFunc(changes, func(change phase.Change) bool {
				return change.Kind == phase.ChangeBinary && c.Spec.Backup.Schedule != ""
			}), nil
		},
	}
}

func removeRenewalTimer(k *node.Kit, ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "renewal-timer-off", Host: ih.Name,
		Do: func(ctx context.Context) error {
			return node.RemoveRenewalTimer(ctx, k.On(ih.Name))
		},
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeClean, Name: templates.RenewalTimer,
			Text: "stopped, disabled and removed; the certificates no longer renew themselves",
		}),
	}
}
