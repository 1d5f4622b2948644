package reboot

import (
	"context"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/hostpkg"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
)

func (r *rollingReboot) updatesOf(ctx context.Context, ih inventory.Host) (hostpkg.Updates, error) {
	platform, err := r.Platform(ctx, ih.Name)
	if err != nil {
		return hostpkg.Updates{}, err
	}
	return hostpkg.For(platform.Family).Updates(), nil
}

// updatesDue returns the packages to update.
func (r *rollingReboot) updatesDue(ctx context.Context, ih inventory.Host) ([]string, error) {
	if !r.OSUpgrade {
		return nil, nil
	}
	updates, err := r.updatesOf(ctx, ih)
	if err != nil {
		return nil, err
	}
	out, err := r.On(ih.Name).Query(ctx, "sh", "-c", updates.List, "updates")
	names := strings.Fields(string(out))
	if i := slices.IndexFunc(names, func(name string) bool { return slices.Contains(node.KubernetesPrograms, name) }); i >= 0 {
		return nil, phase.Final(&failure.ConflictError{
			What: "the updates of " + ih.Name + " include " + names[i],
			Why:  "the package manager would upgrade Kubernetes on this node alone",
			Run:  "on " + ih.Name + ": apt-mark hold kubeadm kubelet kubectl, or exclude them in dnf's repository file",
		})
	}
	return names, err
}

// runUpdateStep runs the script that which selects.
func (r *rollingReboot) runUpdateStep(ctx context.Context, ih inventory.Host, name string, which func(hostpkg.Updates) string) error {
	updates, err := r.updatesOf(ctx, ih)
	if err != nil {
		return err
	}
	return kubehost.RunStep(ctx, r.On(ih.Name), name, phase.Sayer(ctx), "sh", "-c", which(updates), "sh")
}

// refresh finds a dead repository, or an update that must not happen, before any host stops.
func (r *rollingReboot) refresh(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "refresh", Host: ih.Name,
		Do: func(ctx context.Context) error {
			err := r.runUpdateStep(ctx, ih, "refresh", func(u hostpkg.Updates) string { return u.Refresh })
			if err == nil {
				_, err = r.updatesDue(ctx, ih)
			}
			return err
		},
		Explain: explain(phase.ChangeRun, "the package manager", "fetches its repositories' indexes"),
	}
}

// discountReboots records the current boot before updates are installed: an earlier reboot, such as
// a power cut between two runs, does not activate them.
func (r *rollingReboot) discountReboots(ctx context.Context, ih inventory.Host) error {
	state, err := readBoot(ctx, r.On(ih.Name))
	if err != nil || state.id == r.turn(ih).Boot {
		return err
	}
	r.turn(ih).Boot = state.id
	return r.writeRecord(ctx)
}

// upgradeOS takes the host out of service first, because packages restart their daemons.
func (r *rollingReboot) upgradeOS(ih inventory.Host) controlplane.Turn {
	t := r.hostTurn("os-upgrade", ih)
	t.Done = func(ctx context.Context) (bool, error) {
		due, err := r.updatesDue(ctx, ih)
		return len(due) == 0, err
	}
	t.Prepare = func(ctx context.Context) error { return r.discountReboots(ctx, ih) }
	t.Change = func(ctx context.Context, _ bool) error {
		return r.runUpdateStep(ctx, ih, "os-upgrade", func(u hostpkg.Updates) string { return u.Install })
	}
	t.After = []string{"refresh"}
	t.Foresee = func(ctx context.Context, _ []string) (_ phase.State, changes []phase.Change, err error) {
		known, err := r.updatesDue(ctx, ih)
		for _, name := range known {
			changes = append(changes, phase.Change{Kind: phase.ChangePackage, Name: name})
		}
		return phase.NotKnown, changes, err
	}
	return t
}
