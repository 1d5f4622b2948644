package gatekeeper

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube/netplugin"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/state"
)

// compare asks whether the inventory describes the cluster. The files of an adopted one are not ours
// to judge.
func (f *finder) compare() {
	if e := f.change(); e != nil {
		difference := FormerEndpoint
		if own := f.c.Spec.Endpoint; own != e.From.Endpoint && own != e.To.Endpoint { // not even a repair can use it
			difference = OtherEndpoint
		}
		f.differs(difference, formerEndpoint(e, f.c.EndpointSettings()))
	} else if !f.c.IsAdopted() {
		f.differs(OtherEndpoint, f.otherEndpoint())
		if !f.Has(OtherEndpoint) {
			f.differs(OtherBalancers, mismatchOf(f.otherBalancers()))
		}
	}
	if !f.c.IsAdopted() {
		f.differs(OtherNetworks, f.otherNetworks())
	}
	f.differs(OtherPodNetwork, mismatchOf(f.otherPodNetwork()))
	f.unlistedMasters()
}

// instead returns what the masters have in place of wanted, or "". A master that was off during a
// change does not outvote the others.
func (f *finder) instead(wanted string, of func(Host) string) string {
	agree := f.where(func(h Host) bool { return of(h) == wanted })
	for _, v := range f.values(of) {
		if len(f.where(func(h Host) bool { return of(h) == v })) > len(agree) {
			return v
		}
	}
	return ""
}

// FormerEndpointConflict refuses an inventory that lacks the endpoint to which the cluster is moving. It
// returns nil if own is that endpoint.
func FormerEndpointConflict(e *state.EndpointChange, own inventory.EndpointSettings) *failure.ConflictError {
	return formerEndpoint(e, own).refusal()
}

func formerEndpoint(e *state.EndpointChange, own inventory.EndpointSettings) *mismatch {
	if own.Same(e.To) {
		return nil
	}
	m := &mismatch{
		byEdit: true,
		what:   fmt.Sprintf("the endpoint is being changed from %s to %s, but the inventory has %s", e.From, e.To, own),
		why:    []string{"this run would take the new endpoint away from its clients"},
		run:    advice.Say("write the new endpoint into the inventory, then ").Run(nextOf(e)),
	}
	if own.Same(e.From) && e.Stage != state.EndpointFinishing {
		m.run = m.run.Say(". To go back instead, run ").Run(advice.MigrateEndpoint(false)).Say(" with this inventory")
	}
	return m
}

func (f *finder) otherEndpoint() *mismatch {
	wanted := f.c.Spec.Endpoint.Address()
	is := f.instead(wanted, func(h Host) string {
		server, _ := h.admin()
		name, port, _ := net.SplitHostPort(server)
		direct := name == "localhost" || net.ParseIP(name).IsLoopback() || slices.ContainsFunc(f.masters, func(m master) bool { return m.IP().String() == name })
		if server != wanted && direct && port == layout.APIPort { // somebody has edited it to bypass the balancer
			return ""
		}
		return server
	})
	if is == "" {
		return nil
	}
	held := slices.ContainsFunc(f.c.Spec.Hosts, func(ih inventory.Host) bool { return f.Hosts[ih.Name].vip(f.c) != "" })
	if lb := f.c.Spec.LoadBalancer; lb.Mode == inventory.BalancerMasters && !held && strings.HasPrefix(is, lb.VIP+":") {
		return vipElsewhere(lb)
	}
	differ, _ := f.networkDifferences() // no migration helps if these differ too
	return immutable(append([]Difference{{endpointField, is, wanted}}, differ...))
}

// VIPElsewhere refuses to give the masters a VIP that a host outside the inventory holds.
func VIPElsewhere(lb inventory.LoadBalancer) *failure.ConflictError {
	return vipElsewhere(lb).refusal()
}

func vipElsewhere(lb inventory.LoadBalancer) *mismatch {
	return &mismatch{
		byEdit: true,
		what:   fmt.Sprintf("the inventory wants spec.loadBalancer.mode %s, the cluster has another one", lb.Mode),
		why:    []string{"no host of the inventory has keepalived: the holder of " + lb.VIP + " is elsewhere and would keep it"},
		run: advice.Say("leave the hosts with role load-balancer in the inventory until apply has removed their balancers. " +
			"If the cluster has no VIP yet: ").Run(advice.MigrateEndpoint(false)),
	}
}

// otherBalancers finds a VIP that the inventory would drop, or give to hosts that do not hear its holder.
func (f *finder) otherBalancers() *failure.ConflictError {
	lb := f.c.Spec.LoadBalancer
	var holders, vips []string
	held, answers := false, false
	for _, ih := range f.c.Spec.Hosts {
		h, answered := f.Hosts[ih.Name]
		answers = answers || answered && f.c.Balances(ih)
		if vip := h.vip(f.c); vip != "" {
			holders, vips, held = append(holders, ih.Name), append(vips, vip), held || f.c.Balances(ih)
		}
	}
	const back = "; or set spec.loadBalancer back"
	switch {
	case len(vips) == 0:
	case !slices.Contains(vips, lb.VIP):
		return &failure.ConflictError{
			What: "the inventory has another VIP than the cluster", Why: Difference{"spec.loadBalancer.vip", vips[0], cmp.Or(lb.VIP, "none")}.String(),
			Run: "ha-install migrate endpoint INVENTORY, which moves the cluster to the new endpoint" + back,
		}
	case answers && !held:
		return &failure.ConflictError{
			What: fmt.Sprintf("the inventory wants spec.loadBalancer.mode %s, the cluster has another one", lb.Mode),
			Why:  strings.Join(holders, ", ") + " run keepalived, and would keep the VIP",
			Run:  "ha-install apply INVENTORY, which moves the VIP" + back,
		}
	}
	return nil
}

func (f *finder) otherNetworks() *mismatch {
	differ, lacksIPv6 := f.networkDifferences()
	if lacksIPv6 {
		return mismatchOf(InterruptedIPv6())
	}
	return immutable(differ)
}

// networkDifferences also reports whether the inventory lacks the IPv6 that is being added.
func (f *finder) networkDifferences() (differ []Difference, lacksIPv6 bool) {
	n := f.c.Spec.Network
	for _, field := range []struct {
		name, wanted string
		of           func(Host) string
	}{{"spec.network.podCIDR", n.PodCIDRs(), Host.podCIDRs}, {"spec.network.serviceCIDR", n.ServiceCIDRs(), Host.serviceCIDRs}} {
		switch is := f.instead(field.wanted, field.of); {
		case is == "", f.Has(AddIPv6) && strings.HasPrefix(field.wanted, is+","):
		case f.Has(AddIPv6) && strings.HasPrefix(is, field.wanted+","):
			lacksIPv6 = true
		default:
			differ = append(differ, Difference{field.name, is, field.wanted})
		}
	}
	return differ, lacksIPv6
}

// otherPodNetwork passes both plugins while the cluster has both.
func (f *finder) otherPodNetwork() *failure.ConflictError {
	cni, running := f.c.Spec.Network.CNI, f.running()
	if !cni.Managed() || f.Has(MoveToCilium) {
		return nil
	}
	if conflict := running.Conflict(cni.Plugin); conflict != nil || f.API == nil {
		return conflict
	}
	if cni.Plugin == inventory.CNIFlannel {
		return netplugin.FlannelPortConflict(running.Flannel, cni.OverlayPort())
	}
	if is, wanted := f.API.ciliumPort, strconv.Itoa(cni.OverlayPort()); running.Cilium && is != "" && is != wanted {
		return netplugin.CiliumConflict([]string{Difference{"spec.network.cni.port", is, wanted}.String()})
	}
	return nil
}

// Suspects returns the addresses of masters that the inventory lacks, by name: those that a balancer
// has, and those of the last applied inventory. They may be gone. without are hosts that the verb knows of.
func Suspects(c *inventory.Cluster, r Reading, without []inventory.Host) map[string]string {
	f, all := newFinder(c, r), map[string]string{}
	if f.Applied != nil {
		all = f.Applied.Inventory.Masters()
	}
	for _, h := range r.Hosts {
		maps.Copy(all, h.backends(c))
	}
	maps.DeleteFunc(all, func(name, address string) bool {
		return len(f.masters) == 0 || slices.ContainsFunc(slices.Concat(c.ControlPlanes(), without), func(ih inventory.Host) bool {
			return ih.Name == name || ih.IP().String() == address
		})
	})
	return all
}

func (f *finder) unlistedMasters() {
	if len(f.Unlisted) == 0 {
		return
	}
	found := f.differs(UnlistedMaster, &mismatch{
		byEdit: true,
		what:   "etcd has a member that the inventory lacks: " + strings.Join(f.Unlisted, ", "),
		why:    []string{"it runs, and this run would cut it off or leave it with other data"},
		run:    advice.Say("add it to the inventory as a master. To drop it, then run ").Run(advice.New("ha-install remove INVENTORY %s", f.Unlisted[0])),
	})
	found.Refusal = asQuorumRefusal{found.Refusal.Error()}
}

// asQuorumRefusal has the exit code of the quorum gates, which refuse such a member too.
type asQuorumRefusal struct{ text string }

func (e asQuorumRefusal) Error() string { return e.text }

func (e asQuorumRefusal) Unwrap() error {
	return &quorum.Error{Verdict: quorum.Verdict{State: quorum.Degraded}, Err: errors.New(e.text)}
}
