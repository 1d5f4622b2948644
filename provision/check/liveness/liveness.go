package liveness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// AliveError means that a master declared dead shows signs of life.
type AliveError struct {
	Host string
	Seen []string // "cp-1: port 2379 is open"
	// Begun is true if it came back after changes had been made.
	Begun bool
	// Others is true if the command named other hosts, which may be dead.
	Others bool
}

func (e *AliveError) Error() string {
	what, others := "is not dead: refused, nothing was changed", ""
	if e.Begun {
		what = "is not dead any more: stopped; earlier changes remain"
	}
	if e.Others {
		others = "; to continue with only the other hosts, the same command without " + e.Host
	}
	return fmt.Sprintf("%s %s\nwhy: %s\nrun: if it only hangs or is slow, wait for it or restart it; to remove it while it runs, ha-install remove INVENTORY HOST; to treat it as dead, power it off, then the same command again%s",
		e.Host, what, strings.Join(e.Seen, "; "), others)
}

// masterPorts are a master's ports besides SSH: etcd client and peer, API server, kubelet.
var masterPorts = []string{"2379", "2380", layout.APIPort, layout.KubeletPort}

const dialTimeout = 2 * time.Second // timeout of one port probe

// RequireDead fails if an unreachable host responds to any probe: it is alive, and we cannot
// stop it.
func RequireDead(ctx context.Context, s *session.Session, away []inventory.Host) error {
	var all []error
	for i, seen := range SignsOfLifeOfEach(ctx, s, away) {
		if len(seen) > 0 {
			all = append(all, &AliveError{Host: away[i].Name, Seen: seen})
		}
	}
	return phase.Join(all...)
}

// SignsOfLifeOfEach probes the hosts at once, because each dead one takes the whole timeout.
func SignsOfLifeOfEach(ctx context.Context, s *session.Session, lost []inventory.Host) [][]string {
	return parallel.Map(lost, func(ih inventory.Host) []string { return SignsOfLife(ctx, s, ih) })
}

// SignsOfLife probes a host's ports from this machine and from every cluster host. A refused
// connection is a sign of life, since a powered-off host sends nothing.
func SignsOfLife(ctx context.Context, s *session.Session, lost inventory.Host) []string {
	var mu sync.Mutex
	var seen []string
	var all sync.WaitGroup
	try := func(from string, d kube.Dialer, address, port string) {
		all.Go(func() {
			if how := ProbePort(ctx, d, net.JoinHostPort(address, port)); how != "" {
				mu.Lock()
				defer mu.Unlock()
				seen = append(seen, fmt.Sprintf("%s: port %s %s", from, port, how))
			}
		})
	}
	sshd := SSHEndpointOf(ctx, s, lost)
	sshPort := strconv.Itoa(sshd.Port)
	if sshd.address != "" {
		try("this machine", s.Operator, sshd.address, sshPort)
	}
	_ = s.Each(ctx, s.Connected(s.Cluster.Spec.Hosts), func(_ context.Context, ih inventory.Host, h host.Host) error {
		for _, port := range append([]string{sshPort}, masterPorts...) {
			try(ih.Name, h, lost.IP().String(), port)
		}
		return nil
	})
	all.Wait()
	slices.Sort(seen)
	return seen
}

// sshEndpoint is where a host's sshd listens.
type sshEndpoint struct {
	address string // as dialed from this machine; "" if there is no direct route
	Port    int
}

// SSHEndpointOf resolves a host's SSH endpoint from the inventory and the operator's ssh
// configuration.
func SSHEndpointOf(ctx context.Context, s *session.Session, ih inventory.Host) sshEndpoint {
	given := s.Cluster.EffectiveSSH(ih)
	at := sshEndpoint{Port: cmp.Or(given.Port, 22)}
	if s.Operator == nil {
		return at
	}
	config, err := sshconn.ConfigFor(ctx, s.Cluster, ih, s.BaseDir)
	if err == nil { // otherwise use the inventory: probing needs no login
		at.Port = config.Port
	}
	switch {
	case given.Bastion != nil, config.Bastion != nil:
	case config.Address == ih.IP().String():
		at.address = config.Address
	default: // another HostName may be a port forwarder, which answers for a dead host, too
		at.address = ih.Address
	}
	return at
}

// PortOpen describes a port that accepts connections.
const PortOpen = "is open"

// ProbePort describes how a TCP port responds, or returns "" if it does not.
func ProbePort(ctx context.Context, d kube.Dialer, address string) string {
	ctx, cancel := timing.WithTimeout(ctx, dialTimeout, timing.HandshakeTrips)
	defer cancel()
	conn, err := d.DialContext(ctx, "tcp", address)
	switch {
	case err == nil:
		conn.Close()
		return PortOpen
	case errors.Is(err, syscall.ECONNREFUSED), strings.Contains(strings.ToLower(err.Error()), "connection refused"):
		return "refuses connections, so the host is up"
	}
	return ""
}
