package read

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// masterProbes collects the masters' probe results as they arrive.
type masterProbes struct {
	mu      sync.Mutex
	masters sync.WaitGroup
	wanted  map[string]bool
	seen    map[string]*HostProbe
}

func newMasterProbes(c *inventory.Cluster) *masterProbes {
	p := &masterProbes{wanted: map[string]bool{}, seen: map[string]*HostProbe{}}
	for _, ih := range c.ControlPlanes() {
		p.wanted[ih.Name] = true
		p.masters.Add(1)
	}
	return p
}

// put records a host's result, or nil if the probe failed. Call it once per host.
func (p *masterProbes) put(name string, seen *HostProbe) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.wanted[name] {
		p.seen[name] = seen
		p.masters.Done()
	}
}

const (
	statusHandshakeTimeout = 1200 * time.Millisecond
	operatorBudget         = 1500 * time.Millisecond
)

// endpointStatus probes the endpoint in parallel from every master and the local machine.
func endpointStatus(ctx context.Context, s *session.Session, p *masterProbes) facts.Endpoint {
	p.masters.Wait()
	e := facts.Endpoint{Address: s.Endpoint()}
	prober, err := newBackendProber(s.Cluster, e.Address, p.seen)
	if err != nil {
		e.Err = err.Error()
		return e
	}
	masters := s.Cluster.ControlPlanes()
	seen := make([]*facts.EndpointView, len(masters))
	var wg sync.WaitGroup
	for i, ih := range masters {
		h, err := s.Host(ih.Name)
		if err != nil || p.seen[ih.Name] == nil {
			continue
		}
		wg.Go(func() { seen[i] = prober.probeFrom(ctx, ih.Name, h) })
	}
	if s.Operator != nil && !s.Cluster.BalancesLocally() { // only nodes have a local balancer
		wg.Go(func() {
			ctx, cancel := timing.WithTimeout(ctx, timing.ForHosts(operatorBudget, len(s.Cluster.Spec.Hosts)), timing.ReadTrips)
			defer cancel()
			e.Operator = prober.probeFrom(ctx, "operator", s.Operator)
		})
	}
	wg.Wait()
	gather(&e, seen)
	return e
}

// gather merges the results from all hosts.
func gather(e *facts.Endpoint, seen []*facts.EndpointView) {
	all := map[string]bool{}
	for _, v := range seen {
		if v == nil {
			continue
		}
		e.From = append(e.From, *v)
		for _, name := range v.Backends {
			all[name] = true
		}
		if len(v.Backends) > 0 && e.Via == "" {
			e.Via = v.Host
		}
	}
	if e.Backends = slices.Sorted(maps.Keys(all)); len(e.Backends) > 0 {
		return
	}
	e.Err = "no master to ask from"
	if len(e.From) > 0 {
		e.Via, e.Err = e.From[0].Host, e.From[0].Err
	}
}

// backendProber identifies the endpoint's backends by their serving certificates.
type backendProber struct {
	address       string
	ca            *x509.CertPool
	byFingerprint map[string]string // master names by certificate fingerprint
	unseen        int               // masters whose certificate is not known
}

func newBackendProber(c *inventory.Cluster, address string, seen map[string]*HostProbe) (*backendProber, error) {
	a := &backendProber{address: address, byFingerprint: map[string]string{}}
	for _, ih := range c.ControlPlanes() {
		p := seen[ih.Name]
		if p == nil {
			a.unseen++
			continue
		}
		if ca := p.PEM[path.Join(kubehost.PKIDir, "ca.crt")]; a.ca == nil && len(ca) > 0 {
			a.ca = x509.NewCertPool()
			a.ca.AppendCertsFromPEM(ca)
		}
		fingerprint, err := p.apiServerFingerprint()
		if err != nil {
			a.unseen++
			continue
		}
		a.byFingerprint[fingerprint] = ih.Name
	}
	if a.ca == nil {
		return nil, errors.New("no master has the cluster's CA")
	}
	return a, nil
}

// probeFrom connects repeatedly until every master has answered.
func (a *backendProber) probeFrom(ctx context.Context, name string, d kube.Dialer) *facts.EndpointView {
	v := &facts.EndpointView{Host: name}
	answered := map[string]bool{}
	failures, masters := 0, len(a.byFingerprint)+a.unseen
	for i := range 4 * masters {
		// Hosts that probe in lockstep would keep reaching the same backend of a round robin.
		if i >= masters && !endpoint.Stagger(ctx) {
			break
		}
		one, cancel := timing.WithTimeout(ctx, statusHandshakeTimeout, timing.HandshakeTrips)
		fingerprint, err := endpoint.ServedFingerprint(one, d, a.address, a.ca)
		cancel()
		if err != nil {
			// A single failure may be a backend that the balancer is about to drop.
			v.Err = endpoint.Describe(err)
			if failures++; failures > 1 || ctx.Err() != nil {
				break
			}
			continue
		}
		backend, known := a.byFingerprint[fingerprint]
		if !known && a.unseen == 0 {
			v.Err = fmt.Sprintf("a backend that is not a master in the inventory answers there: certificate %s", fingerprint)
			break
		}
		if known {
			answered[backend] = true
		}
		if len(answered) == len(a.byFingerprint) {
			v.Err = ""
			break
		}
	}
	v.Backends = slices.Sorted(maps.Keys(answered))
	return v
}
