package timers

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

// renewalProgram is program, with an error that speaks of the timer's work.
func renewalProgram(ctx context.Context, s *session.Session, ih inventory.Host) (host.File, error) {
	f, err := program(ctx, s, ih)
	if missing, is := errors.AsType[*MissingProgramError](err); is {
		return f, neededForRenewal(s.Cluster, *missing)
	}
	return f, err
}

// neededForRenewal names all the work that needs the program, because each would refuse in turn.
func neededForRenewal(c *inventory.Cluster, missing MissingProgramError) error {
	var work, undo []string
	if c.Spec.Backup.Schedule != "" {
		work, undo = append(work, missing.work), append(undo, missing.instead)
	}
	if c.Spec.Certificates.AutoRenew {
		work, undo = append(work, "renew their certificates"), append(undo, "set spec.certificates.autoRenew to false")
	}
	if c.Spec.Etcd.DefragmentWindow != "" {
		work, undo = append(work, "defragment etcd"), append(undo, "remove spec.etcd.defragmentWindow")
	}
	missing.work, missing.instead = strings.Join(work, " and to "), strings.Join(undo, ", and ")
	return &missing
}

func renewalTimerJobs(c *inventory.Cluster) string {
	var jobs []string
	if c.Spec.Certificates.AutoRenew {
		jobs = append(jobs, "the renewal of certificates")
	}
	if c.Spec.Etcd.DefragmentWindow != "" {
		jobs = append(jobs, "the defragmentation of etcd")
	}
	return strings.Join(jobs, " and ")
}

// RenewalStages gives every master the timer that renews its certificates and defragments its etcd member,
// unless the inventory wants neither. Then it removes the timer from the masters that have one.
func RenewalStages(k *node.Kit) []phase.Stage {
	if templates.NeedsRenewalTimer(k.Cluster) {
		each := k.InSequence // the program is large, and the masters are serving
		if !k.Established {
			each = k.InParallel
		}
		return []phase.Stage{each(k.Cluster.ControlPlanes(), renewalTimer(k.Cluster).install)}
	}
	if have := mastersWith(k, node.RenewalTimer); len(have) > 0 {
		return []phase.Stage{k.InParallel(have, removeRenewalTimer)}
	}
	return nil
}

func renewalTimer(c *inventory.Cluster) timer {
	return timer{
		Timer: node.RenewalTimer, units: []string{templates.RenewalTimer}, program: renewalProgram,
		check: selfCheck{job: "renewals of certificates", verb: "certs", config: templates.RenewalConfigPath},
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

var removeRenewalTimer = removal(node.RenewalTimer, "renewal-timer-off",
	"stopped, disabled and removed; the certificates no longer renew themselves")
