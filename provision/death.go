package provision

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

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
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
var masterPorts = []string{"2379", "2380", apiPort, kubeletPort}

const (
	knock      = 2 * time.Second // timeout of one port probe
	knockEvery = 2 * time.Second // interval between rounds of probes
)

// proveDead passes once the lost hosts have shown no sign of life for etcd.MinDead. Their
// ports must not answer this machine or any cluster host, etcd must not see them, and
// their Node leases must not be renewed. Hosts are probed in parallel, and any sign of
// life fails the phase at once.
func (r *replacement) proveDead(dead []*lostHost) phase.Phase {
	search := &search{apply: r.kept, withoutQuorum: r.withoutQuorum, renewed: map[string]time.Time{}}
	for _, l := range dead {
		search.lost = append(search.lost, l.Host)
	}
	p := phase.Phase{
		Name:        "dead",
		Gate:        []phase.Check{{Name: strings.Join(namesOf(search.lost), ", ") + " to stay unreachable", Run: search.look, Every: knockEvery}},
		GateTimeout: etcd.MinDead + etcd.PreGateBudget,
	}
	if len(dead) == 1 {
		p.Host = dead[0].Name
	}
	return p
}

// stillDead probes a dead host again just before a removal. It may have come back during
// the snapshot or the work on another host.
func (r *replacement) stillDead(l *lostHost) []phase.Check {
	if l.back {
		return nil
	}
	return []phase.Check{{Name: "the host to still be unreachable", Run: func(ctx context.Context) error {
		if seen := r.kept.signsOfLife(ctx, l.Host); len(seen) > 0 {
			return phase.Final(&AliveError{Host: l.Name, Seen: seen, Begun: true, Others: len(r.lost) > 1})
		}
		return nil
	}}}
}

// proveSick passes once etcd on a reachable master has stayed down for etcd.MinDead, as
// with missing or corrupt data. A member that hangs or recovers does not count as lost.
func (r *replacement) proveSick(l *lostHost) phase.Phase {
	var since time.Time
	return phase.Phase{
		Name: "dead", Host: l.Name, GateTimeout: etcd.MinDead + etcd.PreGateBudget,
		Gate: []phase.Check{{Name: "etcd on " + l.Name + " to be down for " + etcd.MinDead.String(), Every: knockEvery, Run: func(ctx context.Context) error {
			v := r.members.Look(ctx, etcd.Options{ReadOnly: true})
			if ctx.Err() != nil {
				return ctx.Err()
			}
			m, _ := v.Find(l.member.ID, "")
			if m.Healthy || m.State == etcd.MemberHung || m.State == etcd.MemberLate {
				return phase.Final(&AliveError{Host: l.Name, Seen: []string{fmt.Sprintf("etcd: its member %s is %s", l.member.ID, m.State)}})
			}
			if since.IsZero() {
				since = time.Now()
			}
			if down := time.Since(since); down < etcd.MinDead && !r.Planning() {
				return fmt.Errorf("it is %s, and has been down for %s: %s", m.State, down.Round(time.Second), m.Why)
			}
			return nil
		}}},
	}
}

// search repeatedly probes lost hosts for signs of life.
type search struct {
	*apply
	lost          []inventory.Host
	withoutQuorum func(etcd.Verdict, error) error
	since         time.Time            // start of the silence; zero until one round has completed
	renewed       map[string]time.Time // first observed renew time of each Node lease
	quorumless    time.Time            // when the other members lost quorum; zero while they have it
}

// look runs one round of probes. It returns a final error if any host is alive.
func (s *search) look(ctx context.Context) error {
	now := time.Now()
	seen, err := s.sightings(ctx)
	if err != nil {
		return err
	}
	if err := s.alive(seen); err != nil {
		return phase.Final(err)
	}
	if s.since.IsZero() {
		s.since = now
	}
	if s.Planning() { // a plan probes only once
		for _, ih := range s.lost {
			phase.Tell(ctx, fmt.Sprintf("%s is unreachable now; it must stay unreachable for %s before anything is changed", ih.Name, etcd.MinDead))
		}
		return nil
	}
	if unseen := time.Since(s.since); unseen < etcd.MinDead {
		return fmt.Errorf("unreachable for %s of the required %s", unseen.Round(time.Second), etcd.MinDead)
	}
	for _, ih := range s.lost {
		phase.Tell(ctx, fmt.Sprintf("%s was unreachable for %s from this machine, from %s and from etcd, and its Node lease was not renewed",
			ih.Name, etcd.MinDead, strings.Join(namesOf(s.Cluster.Spec.Hosts), ", ")))
	}
	return nil
}

// alive returns an *AliveError for each host with signs of life.
func (s *search) alive(seen map[string][]string) error {
	var all []error
	for _, ih := range s.lost {
		if len(seen[ih.Name]) > 0 {
			all = append(all, &AliveError{Host: ih.Name, Seen: seen[ih.Name], Others: len(s.lost) > 1})
		}
	}
	return phase.Join(all...)
}

// sightings returns the signs of life by host name. An error means that probing failed.
func (s *search) sightings(ctx context.Context) (map[string][]string, error) {
	seen := make([][]string, len(s.lost))
	var all sync.WaitGroup
	for i, ih := range s.lost {
		all.Go(func() { seen[i] = s.signsOfLife(ctx, ih) })
	}
	all.Wait()
	v := s.members.Look(ctx, etcd.Options{ReadOnly: true})
	if err := s.quorate(v); err != nil {
		return nil, err
	}
	client, err := s.anyAPI(ctx)
	if err != nil {
		return nil, err
	}
	byName := map[string][]string{}
	for i, ih := range s.lost {
		if m, ok := v.Find(0, peerURL(ih)); ok && (m.Healthy || m.State == etcd.MemberHung || m.State == etcd.MemberForeign) {
			seen[i] = append(seen[i], fmt.Sprintf("etcd: its member %s is %s", m.ID, m.State))
		}
		moved, err := s.renewal(ctx, client, ih.Name)
		if err != nil {
			return nil, err
		}
		byName[ih.Name] = append(seen[i], moved...)
	}
	return byName, ctx.Err()
}

// quorate fails while the other members have no quorum. If that persists, another master
// was lost and the error is final.
func (s *search) quorate(v etcd.Verdict) error {
	if v.State.HasQuorum() {
		s.quorumless = time.Time{}
		return nil
	}
	if s.quorumless.IsZero() {
		s.quorumless = time.Now()
	}
	err := s.withoutQuorum(v, nil)
	if time.Since(s.quorumless) < lossBudget {
		return err
	}
	return phase.Final(err)
}

// renewal returns a sign of life if the Node lease was renewed since the first round.
func (s *search) renewal(ctx context.Context, client *kube.Client, name string) ([]string, error) {
	lease, err := client.CoordinationV1().Leases(kube.NodeLeases).Get(ctx, name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil
	case err != nil:
		return nil, err
	case lease.Spec.RenewTime == nil:
		return nil, nil
	}
	if before, looked := s.renewed[name]; !looked {
		s.renewed[name] = lease.Spec.RenewTime.Time
	} else if !lease.Spec.RenewTime.Time.Equal(before) {
		return []string{"the API: its kubelet has renewed its Node's lease, at " + lease.Spec.RenewTime.UTC().Format(time.TimeOnly)}, nil
	}
	return nil, nil
}

// signsOfLife probes a host's ports from this machine and from every cluster host. A refused
// connection is a sign of life, since a powered-off host sends nothing.
func (s *Site) signsOfLife(ctx context.Context, lost inventory.Host) []string {
	var mu sync.Mutex
	var seen []string
	var all sync.WaitGroup
	try := func(from string, d kube.Dialer, address, port string) {
		all.Go(func() {
			if how := answer(ctx, d, net.JoinHostPort(address, port)); how != "" {
				mu.Lock()
				defer mu.Unlock()
				seen = append(seen, fmt.Sprintf("%s: port %s %s", from, port, how))
			}
		})
	}
	sshd := s.sshdOf(ctx, lost)
	sshPort := strconv.Itoa(sshd.port)
	if sshd.address != "" {
		try("this machine", s.Operator, sshd.address, sshPort)
	}
	_ = s.onAll(ctx, s.connected(s.Cluster.Spec.Hosts), func(_ context.Context, ih inventory.Host, h host.Host) error {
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
	port    int
}

// sshdOf resolves a host's SSH endpoint from the inventory and the operator's ssh configuration.
func (s *Site) sshdOf(ctx context.Context, ih inventory.Host) sshEndpoint {
	given := s.Cluster.EffectiveSSH(ih)
	at := sshEndpoint{port: cmp.Or(given.Port, 22)}
	if s.Operator == nil {
		return at
	}
	config, err := host.ConfigFor(ctx, s.Cluster, ih, s.BaseDir)
	if err == nil { // otherwise use the inventory: probing needs no login
		at.port = config.Port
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

// isOpen describes a port that accepts connections.
const isOpen = "is open"

// answer describes how a TCP port responds, or returns "" if it does not.
func answer(ctx context.Context, d kube.Dialer, address string) string {
	ctx, cancel := context.WithTimeout(ctx, knock)
	defer cancel()
	conn, err := d.DialContext(ctx, "tcp", address)
	switch {
	case err == nil:
		conn.Close()
		return isOpen
	case errors.Is(err, syscall.ECONNREFUSED), strings.Contains(strings.ToLower(err.Error()), "connection refused"):
		return "refuses connections, so the host is up"
	}
	return ""
}
