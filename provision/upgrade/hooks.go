package upgrade

import (
	"context"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/phase"
)

// hookPhases runs the operator's hook for a host that needs the upgrade. A nil hook yields
// no phase.
func (u *clusterUpgrade) hookPhases(name string, hook func(context.Context, string) error, ih inventory.Host) []phase.Phase {
	if hook == nil {
		return nil
	}
	return []phase.Phase{{
		Name: name, Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			due, err := u.needsUpgrade(ctx, ih)
			return !due && !u.nodes[ih.Name].inProgress(u.Cluster.Spec.Kubernetes.Version), err
		},
		Do: func(ctx context.Context) error { return hook(ctx, ih.Name) },
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{
				Kind: phase.ChangeRun,
				Name: "the program of --" + name,
				Text: "with " + ih.Name + " as its argument, on this machine",
			}}, nil
		},
	}}
}

func (u *clusterUpgrade) hookStage(name string, hook func(context.Context, string) error, hosts []inventory.Host) phase.Stage {
	var s phase.Stage
	for _, ih := range hosts {
		s.Phases = append(s.Phases, u.hookPhases(name, hook, ih)...)
	}
	return s
}
