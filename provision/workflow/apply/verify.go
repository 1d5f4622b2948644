package apply

import (
	"context"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/unlisted"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/node"
)

// verifyAndReportUnlisted verifies the cluster and reports the Nodes that were left alone.
func verifyAndReportUnlisted(k *node.Kit) phase.Phase {
	p := controlplane.Verify(k)
	p.Gate = append(p.Gate, reportUnlistedNodes(k.Session))
	return p
}

// reportUnlistedNodes reports Nodes that are not in the inventory. They may be managed elsewhere,
// but an operator who only deleted a host's entry expects it to be gone.
func reportUnlistedNodes(s *session.Session) phase.Check {
	return phase.Check{Name: "the list of Nodes", Run: s.WithAPI(func(ctx context.Context, client *kube.Client) error {
		others, err := unlisted.Read(ctx, client, s.Cluster)
		if len(others) > 0 {
			phase.Tell(ctx, fmt.Sprintf("left alone, as the inventory does not have them: %s\n  to remove one from the cluster, put it back in the inventory, then run ha-install remove INVENTORY %s",
				strings.Join(others.Names(), ", "), others[0].Name))
		}
		return err
	})}
}
