package renew

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/url"
	"time"

	"k8s.io/apimachinery/pkg/version"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/templates/timing"
)

// masters are all masters as one of them reaches them: over the network, with its own certificates.
type masters struct {
	*ownRenewal
	hosts  []inventory.Host // itself first
	member ownMember
}

// findMasters takes them from etcd's list of members, which no removal leaves outdated.
func (r *ownRenewal) findMasters(ctx context.Context) *masters {
	m := &masters{ownRenewal: r, hosts: []inventory.Host{r.self}}
	targets := []etcd.Target{r.target(r.self.Name, layout.PeerURL(r.self), layout.LocalEtcd(r.self.Family()))}
	for _, other := range r.Etcd.Probe(ctx, etcd.Options{ReadOnly: true}).Members {
		peer, err := url.Parse(other.PeerURL)
		if err != nil || !other.Ghost || other.Role != quorum.Voter { // the quorum gate refuses a member that is left out here
			continue
		}
		address := peer.Hostname()
		m.hosts = append(m.hosts, inventory.Host{Name: other.Name, Address: address, InternalAddress: address, Role: inventory.RoleControlPlane})
		targets = append(targets, r.target(other.Name, other.PeerURL, net.JoinHostPort(address, "2379")))
	}
	all := etcd.NewMembers(targets, nil)
	m.member = ownMember{
		all: all,
		block: func(ctx context.Context) error { // unlike the session's client, this one loses no time with reading the database first
			return phase.Follow(ctx, timing.RestartTimeout, phase.Check{Name: "the defragmentation", Run: func(ctx context.Context) error {
				return phase.Final(all.Defragment(ctx, r.self.Name))
			}}, gate.Loading(r.Session, r.self))
		},
		op: quorum.Operation{Kind: quorum.OpDefragment, Host: r.self.Name, PeerURL: layout.PeerURL(r.self)},
	}
	return m
}

func (r *ownRenewal) target(name, peerURL, clientAddress string) etcd.Target {
	return etcd.Target{
		Name: name, PeerURL: peerURL, ClientURL: "https://" + clientAddress, Dial: r.On(r.self.Name).DialContext,
		TLS: func(ctx context.Context) (*tls.Config, error) { return r.EtcdTLS(ctx, r.self) },
	}
}

func (m *masters) close() { _ = m.member.all.Close() } // it only ends connections

// requireIdleAndHealthy passes if the cluster can do without this master for a while.
func (m *masters) requireIdleAndHealthy(ctx context.Context) error {
	if err := m.requireNothingUnfinished(ctx); err != nil {
		return err
	}
	if err := m.member.requireSpare(ctx); err != nil {
		return err
	}
	return m.requireAPIServers(ctx)
}

// requireAPIServers passes if the other API servers can take this one's clients, and this one will start again.
func (m *masters) requireAPIServers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, gateBudget)
	defer cancel()
	// Only the kubelet would start the API server again.
	for _, c := range []phase.Check{gate.KubeletHealthy(m.Session, m.self), gate.ComponentsHealthy(m.Session, m.self)} {
		if err := c.Run(ctx); err != nil {
			return fmt.Errorf("%s is not healthy: %w", c.Name, err)
		}
	}
	versions, err := parallel.Try(parallel.All, m.hosts, func(ih inventory.Host) (string, error) { return m.servedVersion(ctx, ih) })
	if err != nil {
		return err
	}
	for _, other := range versions {
		if other != versions[0] { // this master's files do not show an upgrade that has stopped between two others
			return waiting("waits because an upgrade is unfinished: the masters run " + versions[0] + " and " + other)
		}
	}
	return nil
}

// requireNothingUnfinished judges by this master's records, and by the API if it answers.
func (m *masters) requireNothingUnfinished(ctx context.Context) error {
	own, err := gatekeeper.ReadHost(ctx, m.On(m.self.Name), m.self.Role)
	if err != nil {
		return err
	}
	reading := gatekeeper.Reading{Hosts: map[string]gatekeeper.Host{m.self.Name: own}}
	if client, err := m.API(ctx, m.self); err == nil {
		reading.API, _ = gatekeeper.ReadAPI(ctx, client) // the checks of health report an API server that fails
	}
	c := &inventory.Cluster{Metadata: m.Cluster.Metadata, Spec: inventory.Spec{Hosts: m.hosts}}
	c.Spec.Network.CNI.Plugin = inventory.CNIFlannel // with any plugin of ours, the gatekeeper looks for a migration of the network
	for _, found := range gatekeeper.Find(c, reading).Findings {
		if found.State.Unfinished() { // the other states compare the cluster with an inventory, which a master lacks
			return waiting("waits because " + found.What)
		}
	}
	return nil
}

// servedVersion returns the release of a master's API server, which must be ready.
func (m *masters) servedVersion(ctx context.Context, ih inventory.Host) (string, error) {
	h := m.On(m.self.Name)
	kubeconfig, err := h.ReadFile(ctx, kubehost.AdminConf)
	if err != nil {
		return "", err
	}
	client, err := kube.NewClient(h, net.JoinHostPort(ih.Address, layout.APIPort), kubeconfig, nil)
	if err != nil {
		return "", err
	}
	if err := client.Readyz(ctx); err != nil {
		return "", fmt.Errorf("the API server of %s is not ready: %w", ih.Name, err)
	}
	text, err := client.Discovery().RESTClient().Get().AbsPath("/version").DoRaw(ctx)
	if err != nil {
		return "", fmt.Errorf("the version of the API server of %s: %w", ih.Name, err)
	}
	var served version.Info
	err = json.Unmarshal(text, &served)
	return served.GitVersion, err
}

// ownMember is a master's etcd member among the others.
type ownMember struct {
	all   *etcd.Members
	block func(context.Context) error // the defragmentation itself
	op    quorum.Operation
}

// quorumBudget covers the two probes that show a stable leader. It is short, because the last gate
// races with the start of the next API server.
const quorumBudget = 5 * time.Second

// requireSpare passes if every member is healthy, and the others have quorum without this one.
func (m ownMember) requireSpare(ctx context.Context) error {
	_, err := m.all.Gate(ctx, quorum.Want{AllHealthy: true, Op: &m.op}, quorumBudget)
	return err
}

// defragment blocks the member once its clients have left.
//
// A leader keeps its leadership. A transfer drops the writes of that moment unless all API servers are paused, which
// only an operator's run can do. A blocked leader still replicates and confirms reads, because raft does not wait for
// its database, and each follower answers its own clients.
func (m ownMember) defragment(ctx context.Context, sendClientsAway func(context.Context) error) error {
	if err := sendClientsAway(ctx); err != nil {
		return err
	}
	if err := m.requireSpare(ctx); err != nil {
		return err
	}
	return m.block(ctx)
}
