package simulated

import (
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

func TestANewWorkerReloadsNoHAProxy(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	c.Spec.LoadBalancer.Frontends = []inventory.Frontend{{Name: "web", Port: 80}}
	start := scenario.InstalledState(t, inventory.WithoutHost(c, "w-1"), c)
	fakeclock.Run(t, func(t *testing.T) {
		w, reloads := start.World(t, c), 0
		w.Script("haproxy/supervise.sh", func(*sim.Host, []string) ([]byte, error) { reloads++; return nil, nil }) // it precedes each
		if _, err := scenario.ApplyAll(t.Context(), w, scenario.WithoutCA(c), dirs[0], nil, nil); err != nil {
			t.Fatal(err)
		}
		config := string(w.Host("lb-1").Files[templates.HAProxyConfigPath].Content)
		if wrong := scenario.Unfinished(w, c); reloads > 0 || wrong != "" || !strings.Contains(config, "server w-1 ") {
			t.Errorf("%d reloads; %s\n%s", reloads, wrong, config)
		}
	})
}
