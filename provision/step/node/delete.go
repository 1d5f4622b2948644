package node

import (
	"context"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
)

// Delete returns a phase that deletes a Node through the masters of k.
func Delete(k *Kit, name string, there func() bool) phase.Phase {
	return phase.Phase{
		Name: "delete-node", Host: name,
		Done: func(context.Context) (bool, error) { return !there(), nil },
		Do: k.WithAPI(func(ctx context.Context, client *kube.Client) error {
			return client.DeleteNode(ctx, name)
		}),
		Explain: phase.Explains(phase.Change{Kind: phase.ChangeObject, Name: "Node " + name, Text: "is deleted"}),
	}
}
