package addresses

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/check/preflight"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/applied"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/etcddata"
	"github.com/ha-install/ha-install/provision/step/node"
	"github.com/ha-install/ha-install/provision/step/spare"
	"github.com/ha-install/ha-install/templates/timing"
)

const checkAddresses = "correct the addresses in the inventory"

// requireOwnHosts names every address of the inventory that leads to the wrong machine.
func (c *change) requireOwnHosts(ctx context.Context) error {
	err := c.Each(ctx, c.Cluster.Spec.Hosts, func(ctx context.Context, ih inventory.Host, _ host.Host) error {
		if refusal := cmp.Or(mismatch(c.Cluster, c.hosts[ih.Name], c.Facts[ih.Name]), c.otherMode(c.hosts[ih.Name])); refusal != nil {
			return refusal
		}
		return c.refuseCopy(ctx, c.hosts[ih.Name])
	})
	if err == nil && !c.Established {
		return &failure.ConflictError{What: "there is no cluster on the hosts of the inventory", Why: "no master is marked as part of it", Run: checkAddresses}
	}
	return err
}

func mismatch(c *inventory.Cluster, h movedHost, f node.HostFacts) *failure.ConflictError {
	at, cluster := "the host at "+h.Address, f.Marker.Cluster
	switch {
	case cluster == "" && !f.Node && !f.Etcd: // it is bare, and stays as it is
	case cluster != c.Metadata.Name:
		return &failure.ConflictError{What: at + " belongs to another cluster", Why: "its ownership marker names " + cmp.Or(cluster, "none"), Run: checkAddresses}
	case h.name != "" && h.name != h.Name:
		return &failure.ConflictError{What: at + " is " + h.name + ", not " + h.Name, Why: "its own files say so", Run: checkAddresses}
	case len(h.lacks) > 0:
		return &failure.ConflictError{
			What: h.Name + " does not have the address " + h.lacks[0].String(), Why: "ha-install does not change a host's network settings",
			Run: "give the host that address, or " + checkAddresses,
		}
	case h.runs.Is4() != h.IP().Is4():
		return &failure.ConflictError{What: fmt.Sprintf("%s cannot go from %s to %s", h.Name, h.runs, h.IP()), Why: "a cluster keeps its address family", Run: checkAddresses}
	}
	return nil
}

// otherMode refuses an inventory that gives the VIP to other hosts. One host that lacks its balancer while its peers
// have theirs shows no such edit: an interrupted remove leaves a master so.
func (c *change) otherMode(h movedHost) *failure.ConflictError {
	f, should := c.Facts[h.Name], c.Cluster.Balances(h.Host)
	peerBalances := slices.ContainsFunc(c.Cluster.Spec.Hosts, func(ih inventory.Host) bool { return ih.Role == h.Role && c.Facts[ih.Name].Balances })
	if !h.stale || !f.Node && !f.Balances || c.Cluster.Former() != nil || f.Balances == should || should && peerBalances {
		return nil
	}
	return &failure.ConflictError{
		What: "the inventory also changes whether " + h.Name + " holds the VIP", Why: "this command changes only addresses",
		Run: applied.PrintCommand + ", which shows spec.loadBalancer.mode; keep that until the hosts have moved",
	}
}

// witnessPatience is how long an old address may stay silent. Mostly nothing is there.
const witnessPatience = 2 * time.Second

// refuseCopy looks for a machine with the host's own key at an address that the host no longer has. An open
// port proves nothing: DHCP may have given that address to a stranger.
func (c *change) refuseCopy(ctx context.Context, h movedHost) error {
	if !h.stale || h.runs == h.IP() || slices.Contains(h.kept, h.runs) {
		return nil
	}
	servers := map[string]string{certs.KubeletServer: layout.KubeletPort, etcdServerCertificate: "2379"}
	files, err := system.ReadAll(ctx, c.On(h.Name), slices.Collect(maps.Keys(servers))...)
	if err != nil {
		return err
	}
	var witnesses []kube.Dialer
	for _, ih := range c.Connected(c.Cluster.ControlPlanes()) {
		witnesses = append(witnesses, c.On(ih.Name))
	}
	if c.Operator != nil {
		witnesses = append(witnesses, c.Operator)
	}
	ctx, cancel := timing.WithTimeout(ctx, witnessPatience, timing.HandshakeTrips)
	defer cancel()
	var seen atomic.Bool
	var asking sync.WaitGroup
	for file, content := range files {
		own := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: h.Name, NextProtos: []string{"h2"}, MinVersion: tls.VersionTLS12}
		own.RootCAs.AppendCertsFromPEM(content)
		for _, from := range witnesses {
			asking.Go(func() {
				_, err := endpoint.Handshake(ctx, from, net.JoinHostPort(h.runs.String(), servers[file]), own)
				seen.CompareAndSwap(false, err == nil)
			})
		}
	}
	if asking.Wait(); !seen.Load() {
		return nil
	}
	return &failure.ConflictError{
		What: fmt.Sprintf("the host at %s is a copy: %s still runs at %s", h.Address, h.Name, h.runs), Why: "two machines would act as one, and the copy has older data",
		Run: "power the copy off. To move to another machine, join a new host: ha-install replace --with NEWHOST INVENTORY " + h.Name,
	}
}

// refuseDuringRestore passes only this verb's own rebuild. The note of another one has the old addresses.
func (c *change) refuseDuringRestore() error {
	found := c.Admission()
	if found.Note == nil || found.Has(gatekeeper.AddressChange) && !slices.ContainsFunc(c.where(func(h movedHost) bool { return h.stale }), func(ih inventory.Host) bool {
		return strings.Contains(found.Note.Cluster, layout.PeerURL(c.hosts[ih.Name].running()))
	}) {
		return nil
	}
	return &failure.ConflictError{
		What: "a " + found.Note.Verb + " of the cluster was interrupted", Why: "it counts on the addresses that the masters had then",
		Run: "with those addresses: " + found.Note.ResumeCommand(),
	}
}

// requireWrites refuses while etcd is full. No Node could report its new address.
func (c *change) requireWrites(ctx context.Context) error {
	alarms := etcddata.Verdict(ctx, c.view(c.where(movedHost.due)).Session).Alarms
	if !slices.ContainsFunc(alarms, func(a quorum.Alarm) bool { return a.Kind == quorum.KindNoSpace }) {
		return nil
	}
	return &failure.ConflictError{
		What: "etcd rejects writes", Why: "a database is at its quota (NOSPACE alarm), so no Node could report its new address",
		Run: "ha-install etcd alarms disarm INVENTORY, then the same command again",
	}
}

// requireTurns refuses what a later gate would: to stop a master that serves while the others cannot do without
// it, or to give a member the address of another.
func (c *change) requireTurns(v quorum.Verdict) error {
	masters := c.Cluster.ControlPlanes()
	for _, ih := range c.where(func(h movedHost) bool { return isMaster(h.Host) && h.due() }) {
		if c.hosts[ih.Name].serves() && (len(masters) < controlplane.MinMastersToHarden || len(c.Remaining(masters)) < len(masters)) {
			return &failure.ConflictError{
				What: ih.Name + " still serves at its old address, and the cluster cannot do without it", Why: "its restart needs three masters, all in service",
				Run: "bring the others back; or accept an outage, take the old address from " + ih.Name + ", reboot it, and run the same command again",
			}
		}
		if m, taken := v.Find(0, layout.PeerURL(ih)); taken && m.Role != quorum.NoRole && m.Name != ih.Name {
			return &failure.ConflictError{
				What: fmt.Sprintf("etcd still knows %s at %s, the new address of %s", m.Name, ih.IP(), ih.Name), Why: "two members cannot have one address",
				Run: "give " + ih.Name + " another address first",
			}
		}
	}
	return nil
}

// requireBalancersStoppable refuses to go on beside a balancer that answers but has failed already, as with a read-only disk.
func (c *change) requireBalancersStoppable() error {
	for _, ih := range c.Cluster.Balancers() {
		if slices.Contains(c.SickHosts(), ih.Name) {
			return &failure.ConflictError{
				What: fmt.Sprintf("the balancer %s cannot be changed: %v", ih.Name, c.LeftOut()[ih.Name]),
				Why:  "its keepalived would miss the new addresses, and hold the VIP beside the others",
				Run:  "repair that, then the same command again. Or power off " + ih.Name + " instead, and name it in --lost",
			}
		}
	}
	return nil
}

// requireSilentBalancersLost refuses to move a balancer behind the back of another. One that is out of service gets
// its files before its keepalived starts.
func (c *change) requireSilentBalancersLost() error {
	if len(c.where(func(h movedHost) bool { return h.stale && c.Cluster.Balances(h.Host) })) == 0 {
		return nil
	}
	silent := slices.DeleteFunc(inventory.HostNames(c.Cluster.Balancers()), func(name string) bool {
		_, answers := c.hosts[name]
		_, out := c.Admission().AbsenceOf(name)
		return answers || out
	})
	if !slices.ContainsFunc(silent, func(name string) bool { return !slices.Contains(c.Lost, name) }) {
		return nil
	}
	return &failure.ConflictError{
		What: "the balancer " + strings.Join(silent, ", ") + " cannot be reached",
		Why:  "its keepalived would miss the new addresses, and hold the VIP beside the others",
		Run:  "power it on. If it is lost, make sure that it stays off, then run the same command with --lost " + strings.Join(silent, ","),
	}
}

// preflight asks only whether the new network suits the cluster. The other checks expect the old addresses.
func (c *change) preflight() phase.Phase {
	checks := []string{preflight.CheckVIPSubnet, preflight.CheckNetworkOverlap, preflight.CheckEndpointName, preflight.CheckMachineID, preflight.CheckClock}
	p := node.PreflightOnly(c.Kit, func(f preflight.Finding) bool { return slices.Contains(checks, f.Check) })
	judge := p.Gate[0].Run
	p.Gate[0].Run = func(ctx context.Context) error {
		c.CanSpare(spare.Worker) // a finding on a balancer is about the VIP, which all need
		defer c.CanSpare(c.canSpare)
		return judge(ctx)
	}
	return p
}
