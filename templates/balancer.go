package templates

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/timing"
)

// Balancer is what a balancer's files need beside the inventory.
type Balancer struct {
	Interface string // carries the VIP on this host
	// Link has the host's internal address, and carries the VRRP adverts. Default: Interface.
	Link  string
	CAPEM []byte // the cluster's CA, which the health checks verify against
	// Guests are extra VRRP peers: hosts that are becoming balancers or ceasing to be.
	Guests []inventory.Host
	// Ahead makes this host take the VIP whenever it can. It outranks peers that still
	// run a former cluster's configuration.
	Ahead bool
}

// VRRP priorities. A failed backend check subtracts 50, so aheadPriority wins even
// without a backend.
const (
	usualPriority = 100
	aheadPriority = 200
)

type server struct{ Name, Address string }

// FrontendPrefix begins the names of the proxies that spec.loadBalancer.frontends adds.
const FrontendPrefix = "ha-install-"

// apiConnections is how many clients the API's frontend serves at a time.
const apiConnections = 4000

// detour sends the new connections of a balancer to one server while another one's etcd is silent.
type detour struct{ Silent, To string }

// detours form a ring, so one applies whenever some servers are silent and some are not.
func detours(all []server) (ring []detour) {
	for i, s := range all {
		ring = append(ring, detour{s.Name, all[(i+1)%len(all)].Name})
	}
	return ring
}

type frontend struct {
	inventory.Frontend
	Proxy, Bind string
	Servers     []server
}

// healthCheck is one of HAProxy's checks of the masters.
type healthCheck struct {
	Interval, Retry, Timeout time.Duration
	Failures                 int
}

// agent is the frontend on loopback through which the TCP check marks an API server down.
type agent struct {
	Frontend, Host string
	Port           int
	Interval       time.Duration
}

// balancerView is what both templates see.
type balancerView struct {
	Cluster, Name, Address           string
	Socket, Backend, Bind, CA, Check string
	Interface, Link, VIP, IPv6VIP    string
	RouterID, Priority               int
	Servers                          []server
	Frontends                        []frontend
	MaxConnections, APIConnections   int
	Peers                            []string
	Roster                           string   // the backend that tells a booting host whether it is Known
	Known                            []string // also masters, which a change of the mode makes balancers
	Ahead, OverIPv6                  bool
	EtcdProbe, ReachProbe            string
	Detours                          []detour
	Other                            otherView
	Ready, Reach                     healthCheck // of /readyz, and of the TCP port
	Agent                            agent
	Rare                             bool // /readyz is asked rarely, and may take as long

	ConnectTimeout, DownInterval, ProbeInterval time.Duration
}

var balancerTemplates = template.Must(template.ParseFS(files, "files/*.tmpl"))

// KeepalivedFile renders keepalived.conf for a balancer, or for a former one that
// must still advertise to its successors.
func KeepalivedFile(c *inventory.Cluster, h inventory.Host, b Balancer) (File, error) {
	content, err := render("keepalived.conf.tmpl", newBalancerView(c, h, b))
	return File{Path: KeepalivedPath, Mode: 0o644, Content: content}, err
}

// KeepalivedPeers returns the unicast peers in a KeepalivedFile. A single balancer
// has only the loopback address.
func KeepalivedPeers(content []byte) []string {
	_, after, _ := strings.Cut(string(content), "unicast_peer {")
	list, _, _ := strings.Cut(after, "}")
	var peers []string
	for line := range strings.Lines(list) {
		if fields := strings.Fields(line); len(fields) > 0 { // the other fields are options for its adverts
			peers = append(peers, fields[0])
		}
	}
	return peers
}

// BalancerFiles returns a balancer's files: HAProxy in front of all masters, and
// keepalived between the balancers. HAProxy gets no tcp-ut, which also cuts clients that
// merely pause reading. A local balancer has no keepalived, and needs only b.CAPEM.
func BalancerFiles(c *inventory.Cluster, h inventory.Host, b Balancer) ([]File, error) {
	c = c.BalancingOn(h)
	if err := checkBalancer(c, h, b); err != nil {
		return nil, fmt.Errorf("%s: balancer files: %w", h.Name, err)
	}
	if c.BalancesLocally() {
		return localBalancerFiles(c, h, b)
	}
	view := newBalancerView(c, h, b)
	haproxy, err := render("haproxy.cfg.tmpl", view)
	if err != nil {
		return nil, err
	}
	keepalived, err := KeepalivedFile(c, h, b)
	if err != nil {
		return nil, err
	}
	check := embedded("check-haproxy", KeepalivedCheckPath)
	check.Mode = 0o755
	return append([]File{
		{Path: HAProxyCAPath, Mode: 0o644, Content: b.CAPEM},
		{Path: HAProxyConfigPath, Mode: 0o644, Content: haproxy},
		check,
		keepalived,
		embedded("restart-always.conf", haproxyDropIn),
		embedded("restart-always.conf", "/etc/systemd/system/keepalived.service.d/10-ha-install.conf"),
	}, guardFiles("keepalived", "perl", KeepalivedGuardPath)...), nil
}

const haproxyDropIn = "/etc/systemd/system/haproxy.service.d/10-ha-install.conf"

var errNoCA = errors.New("no CA: the health checks would trust anybody")

// haproxyView has what all modes share.
func haproxyView(c *inventory.Cluster) balancerView {
	view := balancerView{
		Cluster: c.Metadata.Name, Socket: HAProxySocket, Backend: HAProxyBackend, CA: HAProxyCAPath,
		Servers:        servers(c.ControlPlanes(), APIServerPort),
		MaxConnections: apiConnections, APIConnections: apiConnections,

		Ready: healthCheck{timing.CheckInterval, timing.ReadyRetry, timing.CheckTimeout, timing.ReadyChecksToFail},
		Reach: healthCheck{timing.CheckInterval, timing.CheckRetry, timing.ReachTimeout, timing.ChecksToFail},

		ConnectTimeout: timing.ConnectTimeout, DownInterval: time.Second, ReachProbe: HAProxyReachProbe,
		EtcdProbe: HAProxyEtcdProbe, ProbeInterval: timing.EtcdProbeInterval,
	}
	if view.Rare = len(view.Servers) == 1; view.Rare {
		view.Ready.Interval, view.Ready.Retry = timing.SoleReadyInterval, timing.SoleReadyRetry
	}
	return view
}

func checkBalancer(c *inventory.Cluster, h inventory.Host, b Balancer) error {
	switch {
	case c.Spec.LoadBalancer.Mode == inventory.BalancerExternal:
		return fmt.Errorf("spec.loadBalancer.mode is %s: the balancer is the user's own", inventory.BalancerExternal)
	case !c.RunsHAProxy(h):
		return fmt.Errorf("role is %s, and with spec.loadBalancer.mode %s that role does not balance", h.Role, c.Spec.LoadBalancer.Mode)
	case len(b.CAPEM) > 0 && c.BalancesLocally():
		return nil
	case c.BalancesLocally():
		return errNoCA
	case c.Spec.LoadBalancer.VIP == "":
		return errors.New("no VIP: spec.loadBalancer.vip is empty")
	case net.ParseIP(c.Spec.LoadBalancer.VIP) == nil:
		return fmt.Errorf("spec.loadBalancer.vip %q: want an IP address", c.Spec.LoadBalancer.VIP)
	case b.Interface == "":
		return fmt.Errorf("no interface for the VIP %s", c.Spec.LoadBalancer.VIP)
	case len(b.CAPEM) == 0:
		return errNoCA
	}
	return nil
}

func newBalancerView(c *inventory.Cluster, h inventory.Host, b Balancer) balancerView {
	vip := netip.MustParseAddr(c.Spec.LoadBalancer.VIP) // validated by checkBalancer
	view := haproxyView(c)
	view.Name, view.Address, view.Check = h.Name, h.InternalAddress, KeepalivedCheckPath
	view.Bind = bind(c, c.Spec.Endpoint.Port)
	view.Agent = agent{"health", "127.0.0.1", inventory.BalancerHealthPort, timing.AgentInterval}
	view.Interface, view.Link = b.Interface, cmp.Or(b.Link, b.Interface)
	view.VIP, view.RouterID = netip.PrefixFrom(vip, vip.BitLen()).String(), c.Spec.LoadBalancer.VirtualRouterID
	view.Priority, view.Ahead, view.Other = usualPriority, b.Ahead, otherEndpoint(c, h, view.Link)
	view.IPv6VIP, view.OverIPv6 = c.Spec.LoadBalancer.IPv6VIP, vip.Is6()
	if c.ProbesEtcd() {
		view.Detours = detours(view.Servers)
	}
	if b.Ahead {
		view.Priority = aheadPriority
	}
	for _, f := range c.Spec.LoadBalancer.Frontends {
		view.Frontends = append(view.Frontends, frontend{f, FrontendPrefix + f.Name, bind(c, f.Port), servers(c.Targets(f), f.NodePort())})
		view.MaxConnections += f.Connections()
	}
	view.Roster = HAProxyRoster
	view.Known = inventory.HostNames(slices.Concat(c.ControlPlanes(), inventory.DedicatedBalancers(c.Spec.Hosts)))
	for _, peer := range append(c.Balancers(), b.Guests...) {
		if peer.Name != h.Name {
			view.Peers = append(view.Peers, peer.InternalAddress)
		}
	}
	if len(view.Peers) == 0 {
		// Without a peer, keepalived falls back to multicast and yields to any higher
		// priority. No other host can send from loopback.
		view.Peers = []string{inventory.FamilyOf(vip).Loopback()}
	}
	return view
}

// bind listens on all addresses, not only the VIP. A standby can then be probed, and is
// already listening when it takes over.
func bind(c *inventory.Cluster, port int) string {
	vips := c.Spec.LoadBalancer.VIPs()
	if former := c.Former(); former != nil {
		vips = append(vips, former.Spec.LoadBalancer.VIPs()...)
	}
	if slices.ContainsFunc(vips, netip.Addr.Is6) {
		return fmt.Sprintf("[::]:%d v4v6", port)
	}
	return fmt.Sprintf(":%d", port)
}

func servers(hosts []inventory.Host, port int) (all []server) {
	for _, h := range hosts {
		all = append(all, server{h.Name, net.JoinHostPort(h.InternalAddress, strconv.Itoa(port))})
	}
	return all
}

func render(name string, view balancerView) ([]byte, error) {
	var out bytes.Buffer
	if err := balancerTemplates.ExecuteTemplate(&out, name, view); err != nil {
		return nil, fmt.Errorf("render %s: %w", name, err)
	}
	return out.Bytes(), nil
}
