package autobackup

import (
	"context"
	"errors"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/hostfiles"
	"github.com/ha-install/ha-install/provision/node"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/system"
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
		return []phase.Stage{k.InSequence(masters, installRenewalTimer)}
	}
	if masters = slices.DeleteFunc(masters, func(ih inventory.Host) bool { return !k.Facts[ih.Name].HasRenewalTimer() }); len(masters) == 0 {
		return nil
	}
	return []phase.Stage{k.InParallel(masters, removeRenewalTimer)}
}

func installRenewalTimer(k *node.Kit, ih inventory.Host) phase.Phase {
	return node.Sharing(k, phase.Phase{
		Name: node.RenewalTimerPhase, Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			h, files, err := renewalFiles(ctx, k, ih)
			if err != nil {
				return false, err
			}
			if pending, err := hostfiles.Pending(ctx, h, node.RenewalTimerPhase, files); err != nil || len(pending) > 0 {
				return false, err
			}
			return system.UnitActive(ctx, h, templates.RenewalTimer)
		},
		Do:   func(ctx context.Context) error { return startRenewalTimer(ctx, k, ih) },
		Gate: []phase.Check{gate.UnitActive(k.Session, ih, templates.RenewalTimer)},
		Explain: func(ctx context.Context) ([]phase.Change, error) {
			h, files, err := renewalFiles(ctx, k, ih)
			if err != nil {
				return nil, err
			}
			explained, err := node.ExplainFiles(ctx, k, h, files[1:])
			if err == nil && k.Cluster.Spec.Backup.Schedule == "" { // otherwise the schedule brings the program
				explained, err = withProgram(ctx, h, files[0], explained)
			}
			return append(explained, phase.Change{Kind: phase.ChangeStart, Name: templates.RenewalTimer}), err
		},
	})
}

// startRenewalTimer uploads the files, and starts the timer once the program has passed its check.
func startRenewalTimer(ctx context.Context, k *node.Kit, ih inventory.Host) error {
	_, files, err := renewalFiles(ctx, k, ih)
	if err != nil {
		return err
	}
	h, err := node.SoftwareHost(k, ih, true)
	if err != nil {
		return err
	}
	changed, err := hostfiles.MarkPending(ctx, h, node.RenewalTimerPhase, files)
	if err != nil {
		return err
	}
	if slices.Contains(changed, files[0].Path) {
		phase.Expect(ctx, files[0].Size)
	}
	if err := hostfiles.Put(ctx, h, files); err != nil {
		return err
	}
	labelled, err := hasSELinux(ctx, k, ih)
	if err == nil {
		err = renewalCheck.run(ctx, h, labelled)
	}
	if err != nil {
		return err
	}
	return hostfiles.Activate(ctx, h, node.RenewalTimerPhase, []string{"systemctl", "daemon-reload"},
		[]string{"systemctl", "enable", templates.RenewalTimer}, []string{"systemctl", "restart", templates.RenewalTimer})
}

// renewalFiles returns the files that a master needs, the binary first.
func renewalFiles(ctx context.Context, k *node.Kit, ih inventory.Host) (host.Host, []host.File, error) {
	binary, err := renewalProgram(ctx, k.Session, ih)
	if err != nil {
		return nil, nil, err
	}
	labelled, err := hasSELinux(ctx, k, ih)
	if err != nil {
		return nil, nil, err
	}
	rendered, err := templates.RenewalFiles(templates.RenewalConfigOf(k.Cluster, ih), labelled)
	return k.On(ih.Name), append([]host.File{binary}, hostfiles.FromTemplates(rendered)...), err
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
