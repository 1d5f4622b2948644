package network_test

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/fake/sim"
	"github.com/ha-install/ha-install/test/helper/clusters"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
	"github.com/ha-install/ha-install/test/helper/scenario"
)

// withoutIPv6 describes what a cluster lacks after IPv6 was added.
func withoutIPv6(w *sim.World, c *inventory.Cluster) (wrong string) {
	want := func(in any, texts ...string) {
		for _, text := range texts {
			if !strings.Contains(fmt.Sprintf("%s", in), text) {
				wrong += fmt.Sprintf("%q is not in %s; ", text, in)
			}
		}
	}
	for i, ih := range slices.Concat(c.Workers(), c.ControlPlanes()) {
		h, n := w.Host(ih.Name), w.API.Get("nodes", "", ih.Name)
		want(n, fmt.Sprintf("[10.244.%d.0/24 %s]", ih.IP().As4()[3], netip.MustParsePrefix(fmt.Sprintf("2001:db8:1:%d::/64", i))))
		want(h.Units["kubelet.service"].Flags, "--node-ip="+ih.NodeIPs())
		want(h.Files["/run/flannel/subnet.env"].Content, fmt.Sprint("reaches ", len(c.Nodes())))
		if ih.Role == inventory.RoleControlPlane {
			want(n["metadata"], "node-role.kubernetes.io/control-plane")
			want(h.Files["/etc/kubernetes/manifests/kube-apiserver.yaml"].Content, c.Spec.Network.ServiceCIDRs())
		}
		if strings.Contains(fmt.Sprint(n), "unschedulable:true") {
			wrong += ih.Name + " is cordoned; "
		}
	}
	want(w.API.Get("configmaps", "kube-system", "kubeadm-config"), c.Spec.Network.PodCIDRs())
	return wrong + scenario.Unfinished(w, c)
}

func TestAddingIPv6StoppedAnywhere(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	c := clusters.DualStack(s.flannel)
	scenario.Workflow{
		Name: "migrate network to dual stack", Cluster: c, Start: s.start, About: scenario.NotTheLock,
		Run: func(ctx context.Context, w *sim.World, _ bool, cut *sim.Cut) error {
			return s.move(ctx, w, c, cut, nil)
		},
		Wrong: func(w *sim.World) string { return withoutIPv6(w, c) },
	}.Everywhere(t)
}

func TestNoVerbMixesTheFamilies(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	dual, otherPods, otherServices := clusters.DualStack(s.flannel), clusters.DualStack(s.flannel), clusters.DualStack(s.flannel)
	otherPods.Spec.Network.IPv6.PodCIDR, otherServices.Spec.Network.ServiceCIDR = "2001:db8:7::/56", "10.97.0.0/16"
	halfWay, added := s.towards(t, dual, "register", "w-1"), s.towards(t, dual, "finish", "")
	finalized := scenario.ModifiedState(t, s.flannel, func(w *sim.World) {
		n := w.API.Get("nodes", "", "w-1")
		n["metadata"].(kubeapi.Object)["finalizers"] = []string{"example.com/volumes"}
		w.API.Set("nodes", "", "w-1", n)
	})
	s.wantUnchanged(t, dual, []attempt{
		{s.start, "apply", dual, "migrate network INVENTORY, which adds"},
		{s.start, "upgrade", dual, "migrate network INVENTORY, which adds"},
		{s.start, "migrate", clusters.DualStack(s.cilium), "IPv6 must come first"},
		{s.start, "migrate", otherServices, "spec.network.serviceCIDR: the cluster has"},
		{s.start, "migrate", inventory.WithoutHost(dual, "w-1"), "Nodes that the inventory lacks: w-1"},
		{finalized, "migrate", dual, "example.com/volumes on w-1"},
		{halfWay, "apply", s.flannel, "adding IPv6 was interrupted"},
		{halfWay, "apply", dual, "migrate network INVENTORY"},
		{halfWay, "upgrade", dual, "migrate network INVENTORY"},
		{halfWay, "migrate", s.flannel, "the inventory wants none"},
		{halfWay, "migrate", otherPods, "the inventory wants 2001:db8:7::/56"},
		{added, "migrate", s.flannel, "Nodes and Services keep their addresses"},
		{added, "migrate", dual, ""},
		{added, "apply", dual, ""},
		{added, "upgrade", dual, ""},
	})
	for start, want := range map[*sim.State]bool{s.start: true, halfWay: true, added: false} {
		fakeclock.Run(t, func(t *testing.T) {
			w := start.World(t, dual)
			ctx := w.Begin(t.Context(), nil)
			connected := session.Connect(ctx, dual, "", w.Dial)
			defer func() { _ = connected.Close() }()
			if causes := status.Collect(ctx, connected).Causes; (len(causes) > 0 && strings.Contains(causes[0].Command, "migrate network")) != want {
				t.Errorf("status names the causes %+v; want migrate network first: %t", causes, want)
			}
		})
	}
}
