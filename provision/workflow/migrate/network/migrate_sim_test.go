package network_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/workflow/migrate/network"
	"github.com/ha-install/ha-install/templates/cilium"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// site has the inventories before and after the move, and the cluster before it.
type site struct {
	flannel, cilium *inventory.Cluster
	dirs            [2]string
	start           *sim.State
}

func newSite(t *testing.T) site {
	s := site{flannel: scenario.WithoutCA(clusters.Prod()), dirs: scenario.BaseDirs(t)}
	s.cilium, s.start = scenario.WithCilium(t, s.flannel, s.dirs), scenario.ModifiedState(t, s.flannel, (*sim.World).RunFlannel)
	return s
}

func (s site) move(ctx context.Context, w *sim.World, c *inventory.Cluster, cut *sim.Cut, events func(phase.Event)) error {
	ctx = w.Begin(ctx, cut)
	connected := session.Connect(ctx, c, s.dirs[0], w.Dial)
	defer func() { _ = connected.Close() }()
	return network.Workflow(network.Options{Drain: kube.DrainOptions{Timeout: time.Minute}}).Run(ctx, connected, nil, &phase.Runner{Events: events})
}

// until returns the cluster as a move leaves it that is interrupted after a phase.
func (s site) until(t *testing.T, name, node string) *sim.State {
	return s.towards(t, s.cilium, name, node)
}

func (s site) towards(t *testing.T, c *inventory.Cluster, name, node string) (left *sim.State) {
	fakeclock.Run(t, func(t *testing.T) {
		w := s.start.World(t, c)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		err := s.move(ctx, w, c, nil, func(e phase.Event) {
			if e.Phase == name && e.Host == node && e.Kind == phase.Finished {
				stop()
			}
		})
		if ctx.Err() == nil {
			t.Fatalf("the move did not get to %s: %v", name, err)
		}
		w.Begin(t.Context(), nil)
		left = w.Keep()
	})
	return left
}

// notOn describes what does not fit the inventory's pod network.
func notOn(w *sim.World, c *inventory.Cluster) (wrong string) {
	moved := c.Spec.Network.CNI.Plugin == inventory.CNICilium
	for _, ih := range c.Nodes() {
		h, n := w.Host(ih.Name), fmt.Sprint(w.API.Get("nodes", "", ih.Name))
		configs := h.Entries("/etc/cni/net.d")
		if strings.Contains(configs, "cilium") != moved || strings.Contains(configs, "flannel") == moved || (h.Bridge == "") != moved {
			wrong += fmt.Sprintf("%s has %q and the bridge %q; ", ih.Name, configs, h.Bridge)
		}
		if strings.Contains(n, cilium.MovedLabel) || strings.Contains(n, "unschedulable:true") {
			wrong += ih.Name + " is still labelled or cordoned; "
		}
	}
	sets := strings.Join(w.API.Names("daemonsets"), " ")
	if strings.Contains(sets, "cilium") != moved || strings.Contains(sets, "flannel") == moved || strings.Contains(sets, "kube-router") == moved {
		wrong += "the DaemonSets are " + sets
	}
	if strings.Contains(fmt.Sprint(w.API.Get("configmaps", "kube-system", cilium.ConfigMap)), "never") {
		wrong += "policies are still off"
	}
	return wrong + scenario.Unfinished(w, c)
}

func TestMigrateNetworkStoppedAnywhere(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for to, start := range map[*inventory.Cluster]*sim.State{s.cilium: s.start, s.flannel: s.until(t, "to-cilium", "cp-1")} {
		name := "migrate network to " + string(to.Spec.Network.CNI.Plugin)
		t.Run(name, scenario.Workflow{
			Name: name, Cluster: to, Start: start, About: scenario.NotTheLock,
			Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
				return s.move(ctx, w, to, cut, nil)
			},
			Wrong: func(w *sim.World) string { return notOn(w, to) },
		}.Everywhere)
	}
}

func TestInstallWithoutKubeProxyStoppedAnywhere(t *testing.T) {
	t.Parallel()
	dirs := scenario.BaseDirs(t)
	c := scenario.WithCilium(t, clusters.Prod(), dirs)
	c.Spec.Network.CNI.Cilium.KubeProxyReplacement = true
	f := scenario.Applying("apply with Cilium", c, scenario.BuildState(t, c, func(*testing.T, *sim.World) {}), dirs)
	f.Wrong = func(w *sim.World) string {
		if w.API.Get("daemonsets", "kube-system", "kube-proxy") != nil {
			return "the cluster has kube-proxy"
		}
		return notOn(w, c)
	}
	f.Everywhere(t)
}

func TestNoVerbMixesThePodNetworks(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	edited := func(edit func(*inventory.Spec)) *inventory.Cluster {
		c := *s.cilium
		edit(&c.Spec)
		return &c
	}
	samePort := edited(func(s *inventory.Spec) { s.Network.CNI.Port = 0 })
	noProxy := edited(func(s *inventory.Spec) { s.Network.CNI.Cilium.KubeProxyReplacement = true })
	halfWay, late, moved := s.until(t, "to-cilium", "w-1"), s.until(t, "stop-flannel", ""), s.until(t, "forget-flannel", "")
	s.wantUnchanged(t, s.cilium, []attempt{
		{s.start, "apply", s.cilium, "migrate network INVENTORY, which moves one node"},
		{s.start, "upgrade", s.cilium, "migrate network INVENTORY, which moves one node"},
		{s.start, "migrate", s.flannel, ""},
		{s.start, "migrate", samePort, "spec.network.cni.port: 8473"},
		{s.start, "migrate", noProxy, "keeps its kube-proxy"},
		{s.start, "migrate", inventory.WithoutHost(s.cilium, "w-1"), "Nodes that the inventory lacks: w-1"},
		{s.start, "migrate", edited(func(s *inventory.Spec) { s.Software.Bundle = "bundle.tar" }), "the bundle has no Cilium"},
		{s.start, "migrate", edited(func(s *inventory.Spec) { s.Network.CNI.Cilium.Version = "1.20.1" }), "the bundle has Cilium 1.20."},
		{s.start, "migrate", edited(func(s *inventory.Spec) { s.Network.CNI.Cilium.Values = map[string]any{"invalid": "no such mode"} }), "no such mode"},
		{halfWay, "apply", s.flannel, "was interrupted"},
		{halfWay, "apply", s.cilium, "was interrupted"},
		{late, "migrate", s.flannel, "too late to go back"},
		{moved, "apply", s.cilium, ""},
		{moved, "migrate", s.cilium, ""},
		{moved, "apply", s.flannel, "the cluster has Cilium"},
		{moved, "migrate", s.flannel, "the cluster has Cilium"},
		{moved, "apply", samePort, "port: the cluster has 8473, the inventory wants 8472"},
		{moved, "apply", noProxy, "kubeProxyReplacement: the cluster has false"},
		{moved, "apply", edited(func(s *inventory.Spec) { s.Network.CNI = inventory.CNI{Plugin: inventory.CNINone} }), "--drop-addon cilium"},
	})
}

// attempt is a verb that must change nothing.
type attempt struct {
	start *sim.State
	verb  string
	c     *inventory.Cluster
	want  string // "" for success
}

func (s site) wantUnchanged(t *testing.T, hosts *inventory.Cluster, rows []attempt) {
	for _, row := range rows {
		fakeclock.Run(t, func(t *testing.T) {
			w := row.start.World(t, hosts)
			before := w.API.Snapshot()
			var err error
			switch row.verb {
			case "apply":
				_, err = scenario.ApplyChanges(t.Context(), w, row.c, s.dirs[0])
			case "upgrade":
				_, err = scenario.UpgradeAll(t.Context(), w, row.c, s.dirs[0], nil)
			default:
				err = s.move(t.Context(), w, row.c, nil, nil)
			}
			if (err == nil) != (row.want == "") || !strings.Contains(fmt.Sprint(err), row.want) {
				t.Errorf("%s: %v, want %q", row.verb, err, row.want)
			}
			if w.API.Snapshot() != before {
				t.Errorf("%s, wanting %q, has changed the cluster", row.verb, row.want)
			}
		})
	}
}
