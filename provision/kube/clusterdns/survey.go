package clusterdns

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/kube"
)

// Each node asks up to maxPeers others, so larger clusters form a ring. Beyond ringLookups in all,
// each asks fewer: a node's broken path to the pods fails every lookup from it, and at it.
const minPeers, maxPeers, ringLookups = 2, 8, 400

func peersOfEach(nodes int) int { return min(maxPeers, max(minPeers, ringLookups/nodes)) }

// Host is a node to ask from.
type Host struct {
	Name string
	kube.Dialer
}

// Survey looks name up from each host: at the Service, and at the DNS pods of
// other hosts. That tests kube-proxy, CoreDNS and the pod network, and creates
// nothing. Lookups run at once; one that outlasts ctx has failed.
func (s *Servers) Survey(ctx context.Context, hosts []Host, name string) *Report {
	r := &Report{Service: s.ServiceIP, PrefersSameNode: s.sameNode, Nodes: make([]Node, len(hosts))}
	var all sync.WaitGroup
	for i, h := range hosts {
		n := &r.Nodes[i]
		n.Name, n.Pod, n.PodErr = h.Name, s.pods[h.Name].name, s.pods[h.Name].trouble
		all.Go(func() { s.resolve(ctx, h, name, n) })
		most := peersOfEach(len(hosts))
		n.Peers = s.peers(hosts, i, most+1)
		if len(n.Peers) > most {
			n.Peers, r.Limit = n.Peers[:most], fmt.Sprintf("each node asked the next %d, in a ring", most)
		}
		for j := range n.Peers {
			all.Go(func() { s.reach(ctx, h, name, &n.Peers[j]) })
			if s.dualStack {
				all.Go(func() { s.reachOverIPv6(ctx, h, name, &n.Peers[j]) })
			}
		}
	}
	all.Wait()
	if mute := r.withoutIPv6(); len(mute) > 0 {
		r.Limit = strings.TrimPrefix(r.Limit+"; IPv6 was not tried from "+strings.Join(mute, ", ")+": sshd has AddressFamily inet", "; ")
	}
	if s.policy != "" {
		r.Limit = "no node asked another: NetworkPolicy kube-system/" + s.policy + " guards the DNS pods"
	}
	return r
}

// peers are up to most other hosts with a ready pod, starting after hosts[i].
func (s *Servers) peers(hosts []Host, i, most int) []Peer {
	if s.policy != "" { // it may admit pods and deny hosts
		return nil
	}
	var peers []Peer
	for step := 1; step < len(hosts) && len(peers) < most; step++ {
		if h := hosts[(i+step)%len(hosts)]; s.readyOn(h.Name) {
			peers = append(peers, Peer{Name: h.Name})
		}
	}
	return peers
}

// resolve asks where the node's pods ask.
func (s *Servers) resolve(ctx context.Context, h Host, name string, n *Node) {
	if s.policy != "" && !(s.sameNode && s.readyOn(h.Name)) {
		return
	}
	began := time.Now()
	err := Lookup(ctx, h, s.ServiceIP, name)
	// A host without a default route reaches no Service, although its pods do.
	// sshd gives the reason only as text.
	if err != nil && strings.Contains(strings.ToLower(err.Error()), syscall.ENETUNREACH.Error()) {
		if !s.readyOn(h.Name) {
			return
		}
		err = Lookup(ctx, h, s.pods[h.Name].ip, name)
	}
	if err != nil {
		n.Err = err.Error()
		return
	}
	n.Took = new(units.Seconds(time.Since(began)))
}

// reach asks a peer's pod. A bad answer is that node's own problem, not the path's.
func (s *Servers) reach(ctx context.Context, h Host, name string, p *Peer) {
	if err := Lookup(ctx, h, s.pods[p.Name].ip, name); errors.Is(err, errNoConnection) {
		p.Err = err.Error()
	}
}

// sshdWithoutIPv6 is how an sshd with "AddressFamily inet" refuses a tunnel to an IPv6 address.
const sshdWithoutIPv6 = "Address family for hostname not supported"

// reachOverIPv6 is reach for the pod's second address.
func (s *Servers) reachOverIPv6(ctx context.Context, h Host, name string, p *Peer) {
	ip := s.pods[p.Name].ipv6
	if ip == "" {
		p.IPv6Err = "its DNS pod has no IPv6 address"
		return
	}
	switch err := Lookup(ctx, h, ip, name); {
	case !errors.Is(err, errNoConnection):
	case strings.Contains(err.Error(), sshdWithoutIPv6):
		p.ipv6Untried = true
	default:
		p.IPv6Err = err.Error()
	}
}

// withoutIPv6 names the nodes from which IPv6 could not be tried.
func (r *Report) withoutIPv6() (names []string) {
	for _, n := range r.Nodes {
		if slices.ContainsFunc(n.Peers, func(p Peer) bool { return p.ipv6Untried }) {
			names = append(names, n.Name)
		}
	}
	return names
}
