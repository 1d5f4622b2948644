package apply

import (
	"context"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/node"
)

// reportEdits names the nodes' edits by hand. They are no error, because replacing a master may be urgent.
func reportEdits(k *node.Kit) phase.Check {
	return phase.Check{Name: "the nodes' edits", Run: func(ctx context.Context) error {
		edits, err := editsOnNodes(ctx, k)
		if len(edits) > 0 {
			phase.Tell(ctx, "these settings stay for now, but new settings or an upgrade would drop them:\n  "+strings.Join(edits, "\n  "))
		}
		if err != nil && ctx.Err() == nil {
			phase.Tell(ctx, "did not compare all that the nodes run with the inventory: "+err.Error())
		}
		return ctx.Err()
	}}
}

// editsOnNodes has a line for each set of nodes with the same edits.
func editsOnNodes(ctx context.Context, k *node.Kit) ([]string, error) {
	running, _ := k.SplitByInService(k.Connected(k.Remaining(k.Cluster.Nodes())))
	configs := drift.Configs{Cluster: k.Cluster}
	edits, err := session.Gather(ctx, k.Session, running, func(ctx context.Context, ih inventory.Host, h host.Host) (string, error) {
		found, err := configs.OnNode(ctx, h, ih)
		var texts []string
		for _, f := range found {
			texts = append(texts, f.String())
		}
		return strings.Join(texts, "\n    "), err
	})
	return byText(edits), err
}

// byText has a line for each text but the empty one, which begins with the nodes that have it.
func byText(texts map[string]string) (all []string) {
	nodes := map[string][]string{}
	for name, text := range texts {
		if text != "" {
			nodes[text] = append(nodes[text], name)
		}
	}
	for text, names := range nodes {
		all = append(all, strings.Join(slices.Sorted(slices.Values(names)), ", ")+": "+text)
	}
	slices.Sort(all)
	return all
}
