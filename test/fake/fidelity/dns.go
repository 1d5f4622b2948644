package fidelity

import (
	"context"
	"fmt"

	"github.com/ha-install/ha-install/provision/kube/clusterdns"
)

func namesResolve() Claim {
	return Claim{"a host resolves the cluster's names at the DNS Service, and no others", nil, func(ctx context.Context, s *Scene) string {
		servers, err := clusterdns.Find(ctx, s.api(ctx))
		if servers == nil {
			return fmt.Sprint("no Service: ", err)
		}
		known := clusterdns.Lookup(ctx, s.Host, servers.ServiceIP, clusterdns.Name("cluster.local"))
		return fmt.Sprint(known, ", ", clusterdns.Lookup(ctx, s.Host, servers.ServiceIP, "none.default.svc.cluster.local."))
	}, "<nil>, the answer for none.default.svc.cluster.local. is NameError"}
}
