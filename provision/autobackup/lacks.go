package autobackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/templates"
)

// Lacks says why this machine cannot set up each of the masters' timers. The zero value lacks nothing.
type Lacks struct{ backups, renewal error }

// CheckTimers fails early if this machine lacks something that the masters' timers will need.
func CheckTimers(ctx context.Context, s *session.Session) error {
	l, err := FindLacks(ctx, s)
	return cmp.Or(l.backups, l.renewal, err)
}

// FindLacks is CheckTimers for a repair, which must finish from whatever machine is at hand.
func FindLacks(ctx context.Context, s *session.Session) (l Lacks, err error) {
	if l.backups = CheckCredentials(ctx, s); l.backups == nil && s.Cluster.Spec.Backup.Schedule != "" {
		l.backups, err = lackOfProgram(ctx, s, program)
	}
	if err == nil && templates.NeedsRenewalTimer(s.Cluster) {
		l.renewal, err = lackOfProgram(ctx, s, renewalProgram)
	}
	return l, err
}

type programFinder func(context.Context, *session.Session, inventory.Host) (host.File, error)

func lackOfProgram(ctx context.Context, s *session.Session, find programFinder) (lack, err error) {
	err = s.Each(ctx, s.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, _ host.Host) error {
		_, err := find(ctx, s, ih)
		return err
	})
	if unfit, is := errors.AsType[*failure.ConflictError](err); is { // once is enough
		return unfit, nil
	}
	return nil, err
}

// Stages sets up the timers for which nothing is lacking, and tells the operator of the others.
func (l Lacks) Stages(k *node.Kit) []phase.Stage {
	backups, renewal := Stages(k), RenewalStages(k)
	if l.backups != nil {
		backups = postponed("no-schedule", "scheduled backups", l.backups)
	}
	if l.renewal != nil {
		renewal = postponed("no-renewal", renewalTimerJobs(k.Cluster), l.renewal)
	}
	return append(backups, renewal...)
}

func postponed(name, what string, lack error) []phase.Stage {
	why := lack.Error()
	if c, is := errors.AsType[*failure.ConflictError](lack); is { // its advice ends with repeating the repair
		why = c.What + ": " + c.Why
	}
	text := fmt.Sprintf("warning: new masters get no timer for %s: %s\nAfterwards run ha-install apply INVENTORY, which says what it needs", what, why)
	return []phase.Stage{phase.One(phase.Announce(name, text, nil))}
}
