package node

import (
	"context"
	"time"

	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/session"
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

// Delete returns a phase that deletes a Node through the masters of k.
func Delete(k *Kit, name string, there func() bool) phase.Phase {
	return phase.Phase{
		Name: "delete-node", Host: name,
		Done: func(context.Context) (bool, error) { return !there(), nil },
		Do: func(ctx context.Context) error {
			client, err := k.AnyAPI(ctx)
			if err != nil {
				return err
			}
			return client.DeleteNode(ctx, name)
		},
		Explain: func(context.Context) ([]phase.Change, error) {
			return []phase.Change{{Kind: phase.ChangeObject, Name: "Node " + name, Text: "is deleted"}}, nil
		},
	}
}
