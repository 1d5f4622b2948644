package simulated

import (
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/run/inputs"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestOnlyAnEstablishedClusterWithoutKubeRouterCanSpareItsImage(t *testing.T) {
	dir := scenario.BaseDirs(t)[0]
	for setting, want := range map[inventory.NetworkPolicy]bool{"": false, inventory.NetworkPolicyIgnore: true} {
		fakeclock.Run(t, func(t *testing.T) {
			c := clusters.Prod()
			c.Spec.Network.CNI.NetworkPolicy = setting
			w := scenario.NewWorld(t, c)
			spared := func() bool {
				ctx := w.Begin(t.Context(), nil)
				s := session.Connect(ctx, c, dir, w.Dial)
				defer func() { _ = s.Close() }()
				return inputs.KubeRouterUnused(ctx, s)
			}
			if spared() {
				t.Error("a new cluster would get no kube-router")
			}
			scenario.MustApply(t, w, c, dir)
			if got := spared(); got != want {
				t.Errorf("installed with %q: got %t", setting, got)
			}
		})
	}
}
