package addons

import (
	"context"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/software/addonsource"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/templates/timing"
)

// InstallNetwork keeps the chart of spec.network.cni as an addon's is kept. It does not wait for the
// chart's pods: the nodes for them may be dead, or have yet to join.
func InstallNetwork(k *node.Kit, name string, chart func(context.Context) (*addonsource.Source, error)) phase.Phase {
	read := phase.Asking(chart, func(ctx context.Context, a *addonsource.Source) (*installation, error) {
		c, err := open(ctx, k.Session)
		if err != nil {
			return nil, err
		}
		in := c.installationOf(a, Consent{})
		in.network = true
		return in, nil
	})
	return phase.Phase{
		Name: name, After: []string{"init"},
		Done: phase.Asking(read, func(ctx context.Context, in *installation) (bool, error) { return in.has(ctx, in.addon) }),
		Do: func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, timing.RestartTimeout)
			defer cancel()
			in, err := read(ctx)
			if err != nil {
				return err
			}
			return in.run(ctx)
		},
		Explain: phase.Asking(read, func(ctx context.Context, in *installation) ([]phase.Change, error) {
			if !in.record.Installed {
				return explainNetwork(in.addon), nil
			}
			return (&run{Kit: k}).explainInstall(ctx, in.addon, explainNetwork(in.addon)[0])
		}),
		Foresee: func(ctx context.Context, _ []string) (phase.State, []phase.Change, error) {
			a, err := chart(ctx)
			if err != nil {
				return phase.NotKnown, nil, err
			}
			return phase.ToChange, explainNetwork(a), nil
		},
	}
}

func explainNetwork(a *addonsource.Source) []phase.Change {
	return []phase.Change{{Kind: phase.ChangeObject, Name: "Helm release " + a.Home() + "/" + a.Name, Text: "the pod network, in version " + a.Version}}
}

// RemoveNetwork deletes a release of InstallNetwork, which no pod may use any more.
func RemoveNetwork(ctx context.Context, k *node.Kit, release string) error {
	ctx, cancel := context.WithTimeout(ctx, timing.RestartTimeout)
	defer cancel()
	return (&run{Kit: k, only: release, consent: Consent{Drop: []string{release}}}).removeLeftovers(ctx)
}
