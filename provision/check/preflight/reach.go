package preflight

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// dialResult is the outcome of a TCP dial from a host.
type dialResult int

const (
	connected  dialResult = iota
	refused               // nothing listens, but packets pass both ways
	silent                // nothing came back in time, or no route
	prohibited            // the host's sshd does not let us dial
)

// dial is one TCP connection tried from a host.
type dial struct {
	from, to string // to is "" for the endpoint
	address  netip.AddrPort
	answer   dialResult
	err      error
	// presented is a certificate that an external endpoint served before this cluster had any.
	presented *x509.Certificate
	// holder is the MAC address of a stranger that answered ARP for a silent VIP.
	holder string
}

// An unanswered dial delays preflight by its timeout. endpointTimeout is shorter:
// the VIP is usually free, and any holder would be on the balancers' link.
const (
	dialTimeout     = 2 * time.Second
	endpointTimeout = time.Second
)

// dialsPerHost bounds the channels opened at a time over one connection.
const dialsPerHost = 64

// pairs lists the connections that the cluster will make. Nothing needs to listen
// yet: a refused connection proves the route in both directions.
func pairs(c *inventory.Cluster, connectedTo func(string) bool) []dial {
	var out []dial
	add := func(from, to inventory.Host, ports ...int) {
		a := internal(to)
		if from.Name == to.Name || !a.IsValid() || !connectedTo(from.Name) || !connectedTo(to.Name) {
			return
		}
		for _, p := range ports {
			out = append(out, dial{from: from.Name, to: to.Name, address: netip.AddrPortFrom(a, uint16(p))})
		}
	}
	for _, from := range c.Spec.Hosts {
		for _, to := range c.Spec.Hosts {
			switch {
			case from.Role == inventory.RoleControlPlane && to.Role == inventory.RoleControlPlane:
				add(from, to, portEtcdClient, portEtcdPeer, portAPI, portKubelet)
			case from.Role == inventory.RoleControlPlane && to.Role == inventory.RoleWorker:
				add(from, to, portKubelet)
			case to.Role == inventory.RoleControlPlane:
				add(from, to, portAPI)
			}
			if c.Balances(to) && from.Role != inventory.RoleLoadBalancer {
				add(from, to, endpointPort(c))
			}
		}
	}
	return out
}

// endpointDials dials the endpoint from one host per role, or from every host if
// the load balancer is external.
func endpointDials(c *inventory.Cluster, connectedTo func(string) bool) []dial {
	v := vip(c)
	if !v.IsValid() {
		return nil
	}
	var out []dial
	seen := map[inventory.Role]bool{}
	for _, h := range c.Spec.Hosts {
		if (!seen[h.Role] || !managed(c)) && connectedTo(h.Name) {
			seen[h.Role] = true
			out = append(out, dial{from: h.Name, address: netip.AddrPortFrom(v, uint16(endpointPort(c)))})
		}
	}
	return out
}

// dialAll tries the connections, all hosts at once.
func dialAll(ctx context.Context, hosts map[string]host.Reader, dials []dial, timeout time.Duration) []dial {
	slots := map[string]chan struct{}{}
	for _, d := range dials {
		if slots[d.from] == nil {
			slots[d.from] = make(chan struct{}, dialsPerHost)
		}
	}
	return parallel.Map(dials, func(d dial) dial {
		slots[d.from] <- struct{}{}
		defer func() { <-slots[d.from] }()
		d.answer, d.err = try(ctx, hosts[d.from], d.address, timeout)
		if d.answer == silent && d.to != "" { // a lossy link gets a second chance, and so do many hosts that share their processors
			d.answer, d.err = try(ctx, hosts[d.from], d.address, timing.ForHosts(timeout, len(hosts)))
		}
		return d
	})
}

// handshakeTries is the number of handshakes per host. One stale backend among many
// receives only some of the connections.
const handshakeTries = 8

// addServedCerts adds to the dials any certificate that an external balancer serves
// before the cluster has an API server.
func addServedCerts(ctx context.Context, c *inventory.Cluster, hosts map[string]host.Reader, dials []dial) []dial {
	return parallel.Map(dials, func(d dial) dial {
		if d.answer == connected {
			d.presented = servedCert(ctx, hosts[d.from], d.address, c.Spec.Endpoint.Host)
		}
		return d
	})
}

// servedCert returns the first certificate that the address serves, or nil. It trusts
// no CA and takes the certificate from the verification error.
func servedCert(ctx context.Context, from host.Reader, at netip.AddrPort, name string) *x509.Certificate {
	for range handshakeTries {
		ctx, cancel := timing.WithTimeout(ctx, endpointTimeout, timing.HandshakeTrips)
		err := tlsHandshake(ctx, from, at, name)
		cancel()
		refused, ok := errors.AsType[*tls.CertificateVerificationError](err)
		if ok && len(refused.UnverifiedCertificates) > 0 {
			return refused.UnverifiedCertificates[0]
		}
		if errors.Is(err, context.DeadlineExceeded) {
			return nil // it holds connections until a backend is up
		}
	}
	return nil
}

func tlsHandshake(ctx context.Context, from host.Reader, at netip.AddrPort, name string) error {
	conn, err := from.DialContext(ctx, "tcp", at.String())
	if err != nil {
		return err
	}
	defer conn.Close()
	nobody := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: name, MinVersion: tls.VersionTLS12}
	return tls.Client(conn, nobody).HandshakeContext(ctx)
}

func try(ctx context.Context, from host.Reader, to netip.AddrPort, timeout time.Duration) (dialResult, error) {
	ctx, cancel := timing.WithTimeout(ctx, timeout, timing.CallTrips)
	defer cancel()
	conn, err := from.DialContext(ctx, "tcp", to.String())
	if err == nil {
		err = conn.Close()
		return connected, err
	}
	return classify(err), err
}

// classify tells why a dial failed. sshd reports a failed connect with the
// system's error text, and forbidden forwarding with a reason code.
func classify(err error) dialResult {
	var open *ssh.OpenChannelError
	switch {
	case errors.As(err, &open) && open.Reason == ssh.Prohibited:
		return prohibited
	case errors.Is(err, syscall.ECONNREFUSED), errors.As(err, &open) && strings.Contains(strings.ToLower(open.Message), "refused"):
		return refused
	default:
		return silent
	}
}

// decideReach turns the dials between hosts into findings.
func decideReach(c *inventory.Cluster, dials []dial) []Finding {
	var out []Finding
	for _, h := range c.Spec.Hosts {
		var mine []dial
		for _, d := range dials {
			if d.from == h.Name {
				mine = append(mine, d)
			}
		}
		if slices.ContainsFunc(mine, func(d dial) bool { return d.answer == prohibited }) {
			out = append(out, findingsFor(h.Name, CheckTunnels, fail("sshd forbids TCP forwarding", "connections to etcd and the API through SSH",
				host.TunnelRemedy))...)
			continue
		}
		if len(mine) > 0 {
			out = append(out, unreached(c, h.Name, mine)...)
		}
	}
	return out
}

// unreached is one finding for each host that did not answer, with its ports.
func unreached(c *inventory.Cluster, from string, mine []dial) []Finding {
	var to []string
	ports, address := map[string][]string{}, map[string]netip.Addr{}
	for _, d := range mine {
		if d.answer != silent {
			continue
		}
		if len(ports[d.to]) == 0 {
			to = append(to, d.to)
		}
		ports[d.to] = append(ports[d.to], strconv.Itoa(int(d.address.Port())))
		address[d.to] = d.address.Addr()
	}
	if len(to) == 0 {
		return findingsFor(from, CheckReachability, ok("%s to other hosts", count(len(mine), "connection")))
	}
	var out []Finding
	for _, name := range to {
		silence := fail(fmt.Sprintf("no answer from %s (%s) on TCP %s", name, address[name], strings.Join(ports[name], ", ")),
			fmt.Sprintf("a connection accepted or refused within %s", dialTimeout), "look at routes, firewalls and security groups between the two")
		out = append(out, aboutLinksTo(c, []string{name}, findingsFor(from, CheckReachability, silence))...)
	}
	return out
}

// decideEndpoint checks that the VIP is free or held by this cluster. Any other
// answer, even a refused connection, means that the address is taken.
func decideEndpoint(c *inventory.Cluster, all []checkedHost, dials []dial) []Finding {
	v := vip(c)
	if !v.IsValid() || len(dials) == 0 {
		return nil
	}
	at := net.JoinHostPort(v.String(), strconv.Itoa(endpointPort(c)))
	if !managed(c) {
		return decideExternal(at, dials)
	}
	for _, s := range all {
		switch name := s.facts.InterfaceOf(v); {
		case name == "":
		case s.ours():
			return findingsFor("", CheckEndpoint, ok("%s is on %s", v, s.host.Name))
		default:
			return findingsFor(s.host.Name, CheckEndpoint, fail(fmt.Sprintf("the VIP %s is on %s already", v, name), "an unused address",
				"stop what put it there, or choose another VIP"))
		}
	}
	if unseenBalancer(c, all) {
		return nil // it may hold the VIP, and it already has an error
	}
	for _, d := range dials {
		switch d.answer {
		case connected:
			return findingsFor("", CheckEndpoint, fail("something that is not ours answers at "+at, "an unused address",
				"choose another VIP, or stop what answers"))
		case refused:
			return findingsFor("", CheckEndpoint, fail(fmt.Sprintf("a machine that is not ours holds the VIP %s (it refused port %d)", v, endpointPort(c)),
				"an unused address", "choose another VIP, or take it from that machine"))
		}
	}
	if i := slices.IndexFunc(dials, func(d dial) bool { return d.holder != "" }); i >= 0 {
		return findingsFor("", CheckEndpoint, silentHolder(c, all, dials[i]))
	}
	return findingsFor("", CheckEndpoint, ok("nobody answers at %s yet", at))
}

// unknownVIPHolder reports whether the VIP answers although no host's facts list it.
func unknownVIPHolder(c *inventory.Cluster, all []checkedHost, dials []dial) bool {
	v := vip(c)
	if !v.IsValid() || !managed(c) || slices.ContainsFunc(all, func(s checkedHost) bool { return s.facts.InterfaceOf(v) != "" }) {
		return false
	}
	return slices.ContainsFunc(dials, func(d dial) bool { return d.answer == connected || d.answer == refused })
}

// unseenBalancer reports whether the facts of any balancer are missing.
func unseenBalancer(c *inventory.Cluster, all []checkedHost) bool {
	for _, h := range c.Balancers() {
		if !slices.ContainsFunc(all, func(s checkedHost) bool { return s.host.Name == h.Name }) {
			return true
		}
	}
	return false
}

// decideExternal only warns if nothing answers: many balancers are silent until a
// backend is up. A backend that is already up belongs to another cluster.
func decideExternal(at string, dials []dial) []Finding {
	var out []Finding
	for _, d := range dials {
		v := ok("%s answers", at)
		if d.answer == refused || d.answer == silent {
			v = warn("nothing answers at "+at, "a balancer that forwards to port 6443 of every master",
				"let it listen before its backends are up, and check the route from this host")
		}
		if p := d.presented; p != nil {
			v = fail(fmt.Sprintf("a backend answers at %s, with a certificate of %q issued by %q, before this cluster has an API server", at, p.Subject.CommonName, p.Issuer.CommonName),
				"no backend yet", "remove stale backends and those of other clusters from the balancer")
		}
		if d.answer != prohibited {
			out = append(out, findingsFor(d.from, CheckEndpoint, v)...)
		}
	}
	return out
}
