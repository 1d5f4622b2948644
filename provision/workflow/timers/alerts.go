package timers

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates"
)

// alertReceivers reads the URLs of spec.alerts on this machine.
func alertReceivers(s *session.Session) ([]templates.AlertReceiver, error) {
	receivers, issues := inputs.AlertReceivers(s)
	if len(issues) == 0 {
		return receivers, nil
	}
	var why []string
	for _, issue := range issues {
		why = append(why, issue.Path+": "+issue.Message)
	}
	return nil, &failure.ConflictError{
		What: "the masters cannot get the receivers of spec.alerts", Why: strings.Join(why, "; "),
		Run: "write each URL on the first line of its file, beside the inventory; then the same command again",
	}
}

// watcherLacks says why this machine cannot set up the watcher, or returns nil.
func watcherLacks(ctx context.Context, s *session.Session) error {
	if !s.Cluster.Spec.Alerts.NeedsWatcher() {
		return nil
	}
	if _, err := alertReceivers(s); err != nil {
		return err
	}
	err := s.Each(ctx, s.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, _ host.Host) error {
		_, err := programFor(ctx, s, ih)
		return err
	})
	if missing, is := errors.AsType[*MissingProgramError](err); is { // the run itself reports a host that fails
		return neededForAlerts(*missing)
	}
	return nil
}

func neededForAlerts(missing MissingProgramError) error {
	missing.work, missing.instead = "send alerts", "remove spec.alerts"
	return &missing
}

// AlertStages gives every master the watcher, if the inventory asks for it. Otherwise it removes it from the masters that have one.
func AlertStages(k *node.Kit) []phase.Stage {
	if k.Cluster.Spec.Alerts.NeedsWatcher() {
		return []phase.Stage{k.InSequence(k.Cluster.ControlPlanes(), watcher(k).install)}
	}
	if have := mastersWith(k, node.Watcher); len(have) > 0 {
		return []phase.Stage{k.InParallel(have, removeWatcher)}
	}
	return nil
}

// watcher lets a failed test fail only an apply that joins no master, as backupCheckFor does. After any other run, the
// watcher repeats the test, and status shows that it fails.
func watcher(k *node.Kit) timer {
	_, bare := k.SplitByInService(k.Remaining(k.Cluster.ControlPlanes()))
	setsUp := k.Verb() == "apply" && (!k.Established || len(bare) == 0)
	bringsProgram := k.Cluster.Spec.Backup.Schedule == ""
	return timer{
		Timer: node.Watcher, units: []string{templates.LogService}, program: program,
		check: selfCheck{job: "alerts", unit: "watcher", verb: "alerts", config: templates.AlertsConfigPath, warnsOfDestinations: !setsUp},
		declare: func(_ context.Context, d declared.Host, labelled bool) (declared.Set, error) {
			receivers, err := alertReceivers(k.Session)
			if err != nil {
				return declared.Set{}, err
			}
			return d.Alerts(receivers, labelled)
		},
		annotate: func(_ context.Context, changes []phase.Change) ([]phase.Change, error) {
			for i, change := range changes {
				if change.Name == templates.AlertsReceiversPath {
					changes[i].Text = "the URLs of spec.alerts; this master sends a test to each new one"
				}
			}
			return slices.DeleteFunc(changes, func(change phase.Change) bool { return change.Kind == phase.ChangeBinary && !bringsProgram }), nil
		},
	}
}

var removeWatcher = removal(node.Watcher, "alerts-off", "no longer watches the cluster; the receivers' URLs are removed")
