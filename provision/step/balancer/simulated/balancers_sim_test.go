package simulated

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// With the balancers on the masters: install, add two masters, and reset.
func TestBalancerOnMastersStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.BalancedOnMasters(clusters.Prod()), scenario.BaseDirs(t)
	five := scenario.FiveMasters(c)
	bare := scenario.Applying("apply on bare hosts, the balancer on the masters", c, scenario.BuildState(t, c, func(*testing.T, *sim.World) {}), dirs)
	bare.About = scenario.IsBalancerCall
	bare.Wrong = func(w *sim.World) string { return scenario.Unfinished(w, c) + unbalanced(w, c) }
	t.Run("apply", bare.Everywhere)
	grown := scenario.Applying("apply from 3 to 5 masters that balance", five, scenario.InstalledState(t, c, five), dirs)
	grown.About = scenario.IsBalancerCall
	grown.Wrong = func(w *sim.World) string { return scenario.Unfinished(w, five) + unbalanced(w, five) }
	t.Run("grow", grown.Everywhere)
	gone := scenario.Resetting("reset of masters that balance", c, scenario.InstalledState(t, c, c), dirs)
	gone.About = func(call sim.Call) bool {
		return scenario.IsBalancerCall(call) || strings.HasPrefix(call.Name, "move aside /etc/")
	}
	t.Run("reset", gone.Everywhere)
}

// switches returns the inventories before and after each move of the balancers. Both use a
// port that works in either mode.
func switches(t *testing.T) map[string]struct{ from, to *inventory.Cluster } {
	t.Helper()
	dedicated, masters := clusters.Prod(), clusters.Prod()
	masters.Spec.LoadBalancer.Mode = inventory.BalancerMasters
	for _, c := range []*inventory.Cluster{dedicated, masters} {
		c.Spec.Endpoint.Port = inventory.DefaultMastersPort
	}
	return map[string]struct{ from, to *inventory.Cluster }{
		"to the masters":        {dedicated, masters},
		"to hosts of their own": {masters, dedicated},
	}
}

// The VIP moves from dedicated hosts to the masters, and back. The simulator checks that it
// is always held, by hosts that are each other's peers.
func TestSwitchOfBalancersStoppedAnywhere(t *testing.T) {
	t.Parallel()
	dirs := scenario.BaseDirs(t)
	for name, row := range switches(t) {
		f := scenario.Applying("switch of the balancers "+name, row.to, scenario.InstalledState(t, row.from, row.to), dirs)
		f.About = scenario.IsBalancerCall
		f.Wrong = func(w *sim.World) string {
			return scenario.Unfinished(w, row.to) + unbalanced(w, row.to) + stillBalancing(w, row.to)
		}
		t.Run(name, f.Everywhere)
	}
}

// stillBalancing lists the units and files left on retired balancers.
func stillBalancing(w *sim.World, c *inventory.Cluster) string {
	var wrong []string
	for _, ih := range c.Spec.Hosts {
		if c.Balances(ih) {
			continue
		}
		h := w.Host(ih.Name)
		for _, unit := range []string{"haproxy.service", "keepalived.service"} {
			if u := h.Units[unit]; u != nil && (u.Active || u.Enabled) {
				wrong = append(wrong, ih.Name+" still has "+unit)
			}
		}
		if _, there := h.Files[templates.KeepalivedPath]; there {
			wrong = append(wrong, ih.Name+" still has "+templates.KeepalivedPath)
		}
	}
	return strings.Join(wrong, "; ")
}

// unbalanced lists missing backends, wrong peers, stopped units and a wrong number of VIP holders.
func unbalanced(w *sim.World, c *inventory.Cluster) string {
	var wrong []string
	holders := 0
	for _, ih := range c.Balancers() {
		h := w.Host(ih.Name)
		for _, master := range c.ControlPlanes() {
			if server := "server " + master.Name + " " + master.InternalAddress + ":6443 agent-send"; !strings.Contains(string(h.Files[templates.HAProxyConfigPath].Content), server) {
				wrong = append(wrong, ih.Name+" has no backend "+master.Name)
			}
		}
		for _, peer := range c.Balancers() {
			listed := strings.Contains(string(h.Files[templates.KeepalivedPath].Content), "\n        "+peer.InternalAddress+" min_ttl 255")
			if listed != (peer.Name != ih.Name) {
				wrong = append(wrong, fmt.Sprintf("%s has %s as a peer: %t", ih.Name, peer.Name, listed))
			}
		}
		for _, unit := range []string{"haproxy.service", "keepalived.service"} {
			if u := h.Units[unit]; u == nil || !u.Active || !u.Enabled {
				wrong = append(wrong, ih.Name+": "+unit+" is not active and enabled")
			}
		}
		if h.HoldsVIP() {
			holders++
		}
	}
	if holders != 1 {
		wrong = append(wrong, fmt.Sprintf("%d hosts hold the VIP", holders))
	}
	return strings.Join(wrong, "; ")
}

// apply restarts etcd on two masters of a running cluster, and drains each one first.
func TestHardeningStoppedAnywhere(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	start := scenario.BuildState(t, c, func(t *testing.T, w *sim.World) {
		scenario.MustApply(t, w, c, dirs[0])
		unharden(w, "cp-1")
		unharden(w, "cp-3")
	})
	f := scenario.Applying("apply that restarts two members", c, start, dirs)
	f.About = func(c sim.Call) bool {
		return c.Writes && scenario.NotTheLock(c) && (strings.Contains(c.Name, "haproxy") || strings.Contains(c.Name, "manifest") || strings.HasPrefix(c.Name, "etcd move"))
	}
	f.Everywhere(t)
}

// unharden gives a master's etcd the initial cluster state "new", as after kubeadm init.
func unharden(w *sim.World, name string) {
	f := w.Host(name).Files[layout.EtcdManifest]
	w.Host(name).Put(layout.EtcdManifest, f.Mode, strings.ReplaceAll(string(f.Content), controlplane.StateFlag+controlplane.StateExists, controlplane.StateFlag+"new"))
}

// The plan must match the run, although the new balancers have no HAProxy to query yet.
func TestPlanOfASwitchOfBalancers(t *testing.T) {
	t.Parallel()
	dirs := scenario.BaseDirs(t)
	for name, row := range switches(t) {
		t.Run(name, func(t *testing.T) {
			start := scenario.InstalledState(t, row.from, row.to)
			fakeclock.Run(t, func(t *testing.T) {
				w := start.World(t, row.to)
				if plan := scenario.ComparePlan(t.Context(), t, name, w, row.to, dirs[0]); plan.NoChanges() {
					t.Error("the plan says that there is nothing to do")
				}
			})
		})
	}
}

// A balancer deleted from the inventory keeps running and takes the VIP, so apply warns about
// it. Adding a balancer causes no warning.
func TestDroppedBalancerIsReported(t *testing.T) {
	t.Parallel()
	c, dirs := clusters.Prod(), scenario.BaseDirs(t)
	less := inventory.WithoutHost(c, "lb-2")
	for _, row := range []struct {
		name        string
		before, now *inventory.Cluster
		want        string
	}{
		{"one removed", c, less, "198.51.100.12 was a balancer and is no longer in the inventory"},
		{"one added", less, c, ""},
	} {
		start := scenario.InstalledState(t, row.before, c)
		fakeclock.Run(t, func(t *testing.T) {
			var told []string
			_, err := scenario.ApplyAll(t.Context(), start.World(t, c), scenario.WithoutCA(row.now), dirs[0], nil, func(e phase.Event) {
				if e.Kind == phase.Notice && strings.Contains(e.Message, "was a balancer and is no longer in the inventory") {
					told = append(told, e.Message)
				}
			})
			if err != nil || (row.want == "") != (len(told) == 0) || !strings.Contains(strings.Join(told, ""), row.want) {
				t.Errorf("%s: error %v, told %q, want %q", row.name, err, told, row.want)
			}
		})
	}
}
