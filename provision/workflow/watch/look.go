package watch

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/read"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
)

const (
	// lookBudget bounds a round's questions. etcd's probe needs six seconds of it if a member hangs.
	lookBudget = 8 * time.Second
	// minutely is a little less than a minute, so that the sixth round is due although it begins a moment early.
	minutely = 55 * time.Second
)

// noAnswer takes the place of an error of SSH in the facts of a host.
const noAnswer = "it does not answer"

// sight is what one round has seen.
type sight struct {
	facts.Cluster
	self      string
	listed    bool // the hosts are those of the last applied inventory, and not only this master
	locked    bool // an operation holds this master
	ownIsNew  bool // this master's own checks were made in this round
	nodesSeen bool
}

// observer keeps the connections, and what is read only once a minute.
type observer struct {
	Options
	cluster *inventory.Cluster
	listed  bool
	targets []etcd.Target
	members *etcd.Members
	servers apiServers
	nodes   nodes
	fence   fence

	own      facts.Host
	found    gatekeeper.Found
	ownAt    time.Time
	locked   bool
	releases []string // of the other masters
	oldEtcd  bool     // its member has the quota only among its metrics
}

func (o *observer) self() inventory.Host {
	return inventory.Host{Name: o.Config.Host, Address: o.Config.Address, InternalAddress: o.Config.Address, Role: inventory.RoleControlPlane}
}

// look takes what the other masters have last reported. The watch of the Nodes lasts until ctx ends.
func (o *observer) look(ctx context.Context, now time.Time, others map[string]report) sight {
	asking, cancel := context.WithTimeout(ctx, lookBudget)
	defer cancel()
	holder, _ := o.Master.Holder(asking) // an operation that cannot be seen silences nothing
	locked, releases := holder != nil, releasesOf(others)
	due := now.Sub(o.ownAt) >= minutely || locked != o.locked || !slices.Equal(releases, o.releases)
	if o.locked && !locked { // the operation may have replaced the certificates
		o.members.Forget(o.Config.Host)
	}
	o.locked, o.releases = locked, releases
	var wg sync.WaitGroup
	if due {
		o.ownAt = now
		o.readInventory(asking)
		wg.Go(func() { o.readOwn(asking) })
	}
	s := sight{self: o.Config.Host, listed: o.listed, locked: locked, ownIsNew: due}
	wg.Go(func() {
		s.Quorum = o.members.Probe(asking, etcd.Options{ReadOnly: true, Inputs: true, Disk: due && o.oldEtcd})
	})
	var states map[string]string
	var known map[string]node
	wg.Go(func() {
		states = o.servers.probe(asking, o.Master, o.cluster.ControlPlanes())
		known = o.nodes.read(ctx, asking, o.servers.ready(o.Config.Host, states))
	})
	var balancers map[string]error
	wg.Go(func() { s.Endpoint, balancers = probeEndpoint(asking, o.Master, o.cluster) })
	wg.Wait()

	s.At, s.nodesSeen = now, known != nil
	s.Found, s.Lifetime, s.Adopted = o.found, o.cluster.CertificateLifetime(), o.cluster.IsAdopted()
	s.FromMaster, s.BackedUpElsewhere = true, anyReport(others, func(r report) bool { return r.Protects })
	for _, ih := range o.cluster.Spec.Hosts {
		s.Hosts = append(s.Hosts, o.hostFacts(&s, ih, states[ih.Name], known, balancers))
	}
	if m, _ := s.Member(o.Config.Host); m.Version != "" {
		o.oldEtcd = strings.HasPrefix(m.Version, "3.5.")
	}
	return s
}

// readInventory keeps the former one if the record cannot be read. Before the first apply has ended there is none, and
// etcd's own list of members stands in.
func (o *observer) readInventory(ctx context.Context) {
	if record, _ := state.AppliedRecord.Read(ctx, o.Master); record != nil {
		if c, err := record.Inventory.Cluster(); err == nil {
			o.cluster, o.listed = c, true
		}
	}
	if o.cluster == nil {
		o.cluster = &inventory.Cluster{}
		o.cluster.Metadata.Name = o.Config.Cluster
	}
	if _, has := o.cluster.HostByName(o.Config.Host); !has {
		o.cluster.Spec.Hosts = append(o.cluster.Spec.Hosts, o.self())
	}
	targets := o.etcdTargets()
	same := func(a, b etcd.Target) bool { return a.Name == b.Name && a.PeerURL == b.PeerURL }
	if o.members == nil || !slices.EqualFunc(targets, o.targets, same) {
		o.closeEtcd()
		o.targets, o.members = targets, etcd.NewMembers(targets, nil)
	}
}

// etcdTargets make this master the only place from which members are asked.
func (o *observer) etcdTargets() (all []etcd.Target) {
	if o.Targets != nil {
		return o.Targets
	}
	for _, ih := range o.cluster.ControlPlanes() {
		t := etcd.Target{Name: ih.Name, PeerURL: layout.PeerURL(ih), RemoteURL: "https://" + net.JoinHostPort(ih.IP().String(), "2379")}
		if ih.Name == o.Config.Host {
			t.ClientURL, t.Dial = "https://"+layout.LocalEtcd(ih.Family()), o.Master.DialContext
			t.MetricsURL = "http://" + net.JoinHostPort(ih.Family().Loopback(), "2381") + "/metrics"
			t.TLS = func(ctx context.Context) (*tls.Config, error) {
				config, err := session.EtcdClientTLS(ctx, o.Master)
				if err != nil {
					return nil, fmt.Errorf("%s: %w", ih.Name, err)
				}
				return config, nil
			}
		}
		all = append(all, t)
	}
	return all
}

// readOwn keeps only the unfinished work among the gatekeeper's findings. The others compare an operator's inventory with the cluster.
func (o *observer) readOwn(ctx context.Context) {
	ih, _ := o.cluster.HostByName(o.Config.Host)
	if o.own = read.OwnHost(ctx, o.Master, o.cluster, ih); o.own.Files.Seen == nil { // the former findings stand
		return
	}
	o.found = gatekeeper.Find(o.cluster, gatekeeper.Reading{Hosts: map[string]gatekeeper.Host{ih.Name: o.own.Files}, Releases: o.releases})
	o.found.Findings = slices.DeleteFunc(o.found.Findings, func(f gatekeeper.Finding) bool { return !f.State.Unfinished() })
	o.found.Superseded = nil
}

// hostFacts says of another host what can be seen over the network.
func (o *observer) hostFacts(s *sight, ih inventory.Host, apiServer string, known map[string]node, balancers map[string]error) facts.Host {
	h := facts.Host{Name: ih.Name, Role: ih.Role, Zone: ih.Zone, SSH: facts.OK}
	if ih.Name == o.Config.Host {
		h = o.own
	}
	h.APIServer, h.Address = apiServer, ih.IP().String()
	n, isNode := known[ih.Name]
	if known != nil && ih.Role != inventory.RoleLoadBalancer {
		h.Kubelet, h.Node = facts.OK, facts.NodeMissing
		if isNode {
			h.Node = n.state
		}
	}
	balancerErr, balances := balancers[ih.Name]
	if balances {
		h.Units = map[string]string{"haproxy": facts.StatusText(balancerErr)}
	}
	m, _ := s.Member(ih.Name)
	silent := map[inventory.Role]bool{
		inventory.RoleControlPlane: ih.Name != o.Config.Host && apiServer != facts.OK && timedOut(m),
		inventory.RoleWorker:       n.silent,
		inventory.RoleLoadBalancer: isSilence(balancerErr),
	}
	if silent[ih.Role] {
		h.SSH = noAnswer
	}
	return h
}

// timedOut is false for a member whose host has refused the connection, and therefore runs.
func timedOut(m quorum.Member) bool {
	return m.Inputs != nil && m.Inputs.Last == nil &&
		slices.ContainsFunc(m.Inputs.Attempts, func(a quorum.Attempt) bool { return a.Outcome == quorum.TimedOut })
}

func (o *observer) closeEtcd() {
	if o.members != nil {
		_ = o.members.Close() // it cannot fail
	}
}
