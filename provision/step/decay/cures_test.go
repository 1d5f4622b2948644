package decay

import (
	"reflect"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/run/session"
)

func TestARouteThatReturnsLeavesThePlanAsItIs(t *testing.T) {
	r := repair{&session.Session{Cluster: &inventory.Cluster{}}, "w-1"}
	r.Cluster.Spec.Network.CNI.Plugin = inventory.CNICilium
	planFor := func(peers string) phase.Change {
		routes := declared.LiveItem{Kind: declared.RouteKind, Name: declared.PeerRoutes, Owner: declared.Agent, Cure: declared.RestartOwner}
		return r.explainCure(declared.LiveGap{LiveItem: routes, Text: "it has lost the routes to the pods on " + peers})
	}
	if then, now := planFor("cp-1, cp-2, cp-3"), planFor("cp-1"); !reflect.DeepEqual(then, now) || now.Name != "Cilium" {
		t.Errorf("the plan had %+v, and has %+v", then, now)
	}
}
