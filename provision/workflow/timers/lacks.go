package timers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

// Lacks says why this machine cannot set up each of the masters' timers. The zero value lacks nothing.
type Lacks struct{ backups, renewal, alerts error }

// CheckTimers fails early if this machine lacks something that the masters' timers will need. It passes a running
// cluster that has its timers only by default and lacks only the program; Lacks.Stages then warns.
func CheckTimers(ctx context.Context, s *session.Session) (Lacks, error) {
	l, err := FindLacks(ctx, s)
	refusal := cmp.Or(l.renewal, l.backups, l.alerts, err)
	if err != nil || !l.onlyForDefaults(s.Cluster.Spec) {
		return l, refusal
	}
	if running, err := isRunning(ctx, s); running || err != nil {
		return l, err
	}
	return l, refusal
}

// onlyForDefaults reports whether the program is all that is lacking, and only for work that the inventory does not name.
func (l Lacks) onlyForDefaults(spec inventory.Spec) bool {
	_, noProgram := errors.AsType[*MissingProgramError](l.backups)
	backups := l.backups == nil || noProgram && spec.Backup.ByDefault()
	renewal := l.renewal == nil || spec.Certificates.ByDefault() && spec.Etcd.DefragmentWindow == ""
	return l != Lacks{} && backups && renewal && l.alerts == nil
}

// isRunning does not wait for the survey, so that a new install is refused before its lock writes to a host.
func isRunning(ctx context.Context, s *session.Session) (bool, error) {
	marked, err := session.Gather(ctx, s, s.Cluster.ControlPlanes(), func(ctx context.Context, _ inventory.Host, h host.Host) (bool, error) {
		marker, err := state.ReadMarker(ctx, h)
		if errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		return marker.Established, err
	})
	if slices.Contains(slices.Collect(maps.Values(marked)), true) {
		return true, nil
	}
	return false, err
}

// FindLacks is CheckTimers for a repair, which must finish from whatever machine is at hand.
func FindLacks(ctx context.Context, s *session.Session) (l Lacks, err error) {
	scheduled, renews := s.Cluster.Spec.Backup.Schedule != "", templates.NeedsRenewalTimer(s.Cluster)
	l.backups, l.alerts = CheckCredentials(ctx, s), watcherLacks(ctx, s)
	if !scheduled && !renews {
		return l, nil
	}
	err = s.Each(ctx, s.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, _ host.Host) error {
		_, err := programFor(ctx, s, ih)
		return err
	})
	missing, is := errors.AsType[*MissingProgramError](err) // once is enough
	if !is {
		return l, err
	}
	if scheduled && l.backups == nil {
		l.backups = missing
	}
	if renews {
		l.renewal = neededForRenewal(s.Cluster, *missing)
	}
	return l, nil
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
	alerts := AlertStages(k)
	if l.alerts != nil {
		alerts = postponed("no-alerts", "alerts", l.alerts)
	}
	return slices.Concat(backups, alerts, renewal) // the watcher restarts only if it or the schedule brings a new program
}

// postponed leaves out the advice of a refusal, which ends with repeating the repair.
func postponed(name, what string, lack error) []phase.Stage {
	why, next := lack.Error(), "Afterwards run ha-install apply INVENTORY, which says what it needs"
	if missing, is := errors.AsType[*MissingProgramError](lack); is {
		why = fmt.Sprintf("this machine has no ha-install for linux/%s: %s", missing.Arch, strings.Join(missing.Why, "; "))
		next = fmt.Sprintf("run: %s\n     then ha-install apply INVENTORY; or %s", missing.Get, missing.instead)
	} else if c, is := errors.AsType[*failure.ConflictError](lack); is {
		why = c.What + ": " + c.Why
	}
	text := fmt.Sprintf("warning: this run sets up no timer for %s; a master that has one keeps it\nwhy: %s\n%s", what, why, next)
	return []phase.Stage{phase.One(phase.Announce(name, text, nil))}
}
