// Package cordon empties a Node, and lets it take pods again. Each workflow lifts only its own cordons.
package cordon

import (
	"context"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// DefaultDrainTimeout is the default time limit for draining a Node.
const DefaultDrainTimeout = 5 * time.Minute

// Drain cordons a Node in the name of owner and evicts its pods. The caller sets Done.
func Drain(s *session.Session, name, owner string, o kube.DrainOptions) phase.Phase {
	return phase.Phase{
		Name: "drain", Host: name,
		Do: func(ctx context.Context) error {
			client, err := s.AnyAPI(ctx)
			if err != nil {
				return err
			}
			if err := client.Cordon(ctx, name, owner); err != nil {
				return err
			}
			o.Say = phase.Sayer(ctx)
			return client.Drain(ctx, name, o)
		},
		// Uncordon after a failed drain: the node's software is unchanged.
		Undo: func(ctx context.Context) error {
			client, err := s.AnyAPI(ctx)
			if err != nil {
				return err
			}
			_, err = client.Uncordon(ctx, name, owner)
			return err
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{
				Kind: phase.ChangeObject, Name: "Node " + name,
				Text: "takes no new pods; its pods are asked to leave, as their disruption budgets allow; what they keep in emptyDir volumes goes with them",
			}}, nil
		},
	}
}

// Uncordon lifts the cordon of owner, once the Node is ready.
func Uncordon(s *session.Session, ih inventory.Host, owner string) phase.Phase {
	return phase.Phase{
		Name: "uncordon", Host: ih.Name,
		Done: func(ctx context.Context) (bool, error) {
			client, err := s.AnyAPI(ctx)
			if err != nil {
				return false, err
			}
			by, _, err := client.Cordoned(ctx, ih.Name)
			return by != owner, err
		},
		Needs: []phase.Check{gate.NodeReady(s, ih)},
		Do: func(ctx context.Context) error {
			client, err := s.AnyAPI(ctx)
			if err != nil {
				return err
			}
			_, err = client.Uncordon(ctx, ih.Name, owner)
			return err
		},
		Gate:        []phase.Check{gate.NodeReady(s, ih)},
		GateTimeout: timing.RestartTimeout,
		After:       []string{"drain"},
		Explain:     func(context.Context) ([]phase.Change, error) { return explainUncordon(ih), nil },
		Foresee: func(context.Context, []string) (phase.State, []phase.Change, error) {
			return phase.ToChange, explainUncordon(ih), nil
		},
	}
}

func explainUncordon(ih inventory.Host) []phase.Change {
	return []phase.Change{{Kind: phase.ChangeObject, Name: "Node " + ih.Name, Text: "takes pods again, when it is ready"}}
}
