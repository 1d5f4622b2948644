package upgrade

import (
	"context"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
)

// hook runs the operator's program for a host. A nil program yields no phase.
func hook(name string, program func(context.Context, string) error, ih inventory.Host) []phase.Phase {
	if program == nil {
		return nil
	}
	return []phase.Phase{{
		Name: name, Host: ih.Name,
		Do: func(ctx context.Context) error { return program(ctx, ih.Name) },
		Explain: phase.Explains(phase.Change{
			Kind: phase.ChangeRun,
			Name: "the program of --" + name,
			Text: "with " + ih.Name + " as its argument, on this machine",
		}),
	}}
}

// hookPhases is hook for a host that needs the upgrade.
func (u *clusterUpgrade) hookPhases(name string, program func(context.Context, string) error, ih inventory.Host) []phase.Phase {
	phases := hook(name, program, ih)
	for i := range phases {
		phases[i].Done = func(ctx context.Context) (bool, error) {
			due, err := u.needsUpgrade(ctx, ih)
			unfinished := u.nodes[ih.Name].inProgress(u.Cluster.Spec.Kubernetes.Version) || slices.Contains(u.awaited, ih.Name)
			return !due && !unfinished, err
		}
	}
	return phases
}

func (u *clusterUpgrade) hookStage(name string, hook func(context.Context, string) error, hosts []inventory.Host) phase.Stage {
	var s phase.Stage
	for _, ih := range hosts {
		s = s.Then(u.hookPhases(name, hook, ih)...)
	}
	return s
}
