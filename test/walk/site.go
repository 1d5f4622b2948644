// Package walk tries sequences of verbs on the simulator: in any order, killed anywhere, with old
// inventories, and while hosts die. At the end it does what status says, and demands PASS.
package walk

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// Layout is a cluster to start from. All run clusters.OlderVersion.
type Layout struct {
	Mode    inventory.BalancerMode // external for an adopted cluster
	Plugin  inventory.CNIPlugin
	Masters int
	Backups bool // the inventory has no section spec.backup; otherwise it turns them off
}

func (l Layout) String() string {
	text := fmt.Sprintf("%d masters, mode %s, plugin %s", l.Masters, l.Mode, l.Plugin)
	if l.Backups {
		text += ", with backups"
	}
	return text
}

// Layouts have each balancer mode and each pod network.
var Layouts = []Layout{
	{Mode: inventory.BalancerDedicated, Plugin: inventory.CNIFlannel, Masters: 3},
	{Mode: inventory.BalancerDedicated, Plugin: inventory.CNIFlannel, Masters: 4},
	{Mode: inventory.BalancerDedicated, Plugin: inventory.CNICilium, Masters: 3},
	{Mode: inventory.BalancerMasters, Plugin: inventory.CNIFlannel, Masters: 3},
	{Mode: inventory.BalancerMasters, Plugin: inventory.CNICilium, Masters: 4},
	{Mode: inventory.BalancerLocal, Plugin: inventory.CNIFlannel, Masters: 4},
	{Mode: inventory.BalancerLocal, Plugin: inventory.CNICilium, Masters: 3},
	{Mode: inventory.BalancerExternal, Plugin: inventory.CNINone, Masters: 3},
}

// spares is how many masters a walk can add or use as replacements.
const spares = 9

func master(n int) inventory.Host {
	address := fmt.Sprintf("198.51.100.%d", 36+n)
	return inventory.Host{Name: fmt.Sprint("cp-", n), Address: address, InternalAddress: address, Role: inventory.RoleControlPlane}
}

func (l Layout) inventory() *inventory.Cluster {
	c := scenario.AtOlderVersion(clusters.Prod())
	switch l.Mode {
	case inventory.BalancerMasters:
		c = clusters.BalancedOnMasters(c)
	case inventory.BalancerLocal:
		c = clusters.BalancedLocally(c)
	case inventory.BalancerExternal:
		c = scenario.ForeignCluster(false)
	}
	if l.Backups {
		c = clusters.WithBackup(c, "")
	}
	return edited(c, func(c *inventory.Cluster) {
		if l.Plugin == inventory.CNICilium {
			useCilium(c)
		}
		for n := 4; n <= l.Masters; n++ {
			c.Spec.Hosts = append(c.Spec.Hosts, master(n))
		}
	})
}

func useCilium(c *inventory.Cluster) {
	c.Spec.Network.CNI = inventory.CNI{Plugin: inventory.CNICilium, Port: 8473}
}

// edited returns a changed copy, with the bundle for its version and pod network.
func edited(c *inventory.Cluster, edit func(*inventory.Cluster)) *inventory.Cluster {
	other := *c
	other.Spec.Hosts = slices.Clone(c.Spec.Hosts)
	edit(&other)
	other.Spec.Software.Bundle = bundleOf(other.Spec.Kubernetes.Version, other.Spec.Network.CNI.Plugin)
	return &other
}

func bundleOf(version string, plugin inventory.CNIPlugin) string {
	name := map[string]string{clusters.OlderVersion: "older.tar", clusters.WantedVersion: "bundle.tar"}[version]
	if plugin == inventory.CNICilium {
		return "cilium-" + name
	}
	return name
}

var spareWorker = inventory.Host{Name: "w-9", Address: "198.51.100.99", InternalAddress: "198.51.100.99", Role: inventory.RoleWorker}

// everyHost returns c with all hosts that a walk may use.
func everyHost(c *inventory.Cluster) *inventory.Cluster {
	return clusters.DualStack(edited(c, func(c *inventory.Cluster) {
		all := clusters.Prod().Spec.Hosts
		for n := 4; n < 4+spares; n++ {
			all = append(all, master(n))
		}
		c.Spec.Hosts = append(all, spareWorker)
	}))
}

// Sites has the files and the installed clusters that walks share.
type Sites struct {
	// Tally counts the moves of Take.
	Tally Tally

	dirs      [2]string
	operators atomic.Int64
	mu        sync.Mutex
	states    map[Layout]*sim.State
}

// NewSites writes the bundles and the CA sets.
func NewSites(t *testing.T) *Sites {
	s := &Sites{dirs: scenario.BaseDirs(t), states: map[Layout]*sim.State{}}
	readFirstLog(t)
	chart := bundle.Item{Path: "addons/" + upstream.CiliumChartName, Kind: bundle.KindAddon, Version: inventory.DefaultCiliumVersion, Mode: 0o644}
	for version, packages := range map[string]string{clusters.OlderVersion: "0", clusters.WantedVersion: "1"} {
		scenario.WriteBundleFor(t, filepath.Join(s.dirs[0], bundleOf(version, inventory.CNICilium)), version, map[string]string{"": packages}, chart)
	}
	for name, text := range scripts {
		if err := os.WriteFile(filepath.Join(s.dirs[0], name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// installed is called outside a fake clock, because it starts its own.
func (s *Sites) installed(t *testing.T, l Layout) *sim.State {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.states[l] != nil {
		return s.states[l]
	}
	c := l.inventory()
	if c.IsAdopted() {
		s.states[l] = scenario.ForeignState(t, c, s.dirs[0])
		return s.states[l]
	}
	s.states[l] = scenario.BuildState(t, everyHost(c), func(t *testing.T, w *sim.World) {
		scenario.MustApply(t, w, c, s.dirs[0])
		if l.Plugin == inventory.CNIFlannel {
			w.RunFlannel()
		}
	})
	return s.states[l]
}

// describe says what an edit has changed, as a comment for a transcript.
func describe(c *inventory.Cluster) string {
	text := fmt.Sprintf("%s, %s, mode %s, plugin %s, hosts %s", c.Spec.Kubernetes.Version, c.Spec.Endpoint.Address(),
		c.Spec.LoadBalancer.Mode, c.Spec.Network.CNI.Plugin, strings.Join(inventory.HostNames(c.Spec.Hosts), " "))
	if c.Spec.Network.DualStack() {
		text += ", dual stack"
	}
	return text
}
