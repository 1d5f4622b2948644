package provision

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/phase"
)

// Site is the inventory and the connections to its hosts.
type Site struct {
	Cluster *inventory.Cluster
	BaseDir string // what relative paths in the inventory are relative to
	// Operation describes this run to other operators and in the journal.
	Operation Operation
	// Operator dials from the local machine. If nil, status does not probe the endpoint from here.
	Operator kube.Dialer

	hosts   map[string]host.Host
	down    map[string]error // unreachable hosts
	members *etcd.Members
	lock    *lock // held by the running operation; nil for a read-only one
	// readOnly forbids all changes, even temporary ones.
	readOnly bool

	mu       sync.Mutex
	proof    proof                   // the latest proof of quorum
	cleanups []func()                // see Defer
	apis     map[string]*kube.Client // by host name
	called   map[string]string       // masters by their OS hostname, filled on demand

	// State for connecting in the background, during which mu guards all maps.
	dial     Dial
	began    time.Time
	stretch  float64                  // scales the status timeouts; 0 means 1
	pending  map[string]chan struct{} // hosts being waited for; closed when the wait ends
	dialling map[string]bool
	heard    map[string]bool // hosts whose sshd sent its banner
	closed   bool
}

func newSite(c *inventory.Cluster, baseDir string) *Site {
	return &Site{
		Cluster: c, BaseDir: baseDir,
		hosts: map[string]host.Host{}, down: map[string]error{}, apis: map[string]*kube.Client{}, called: map[string]string{}, dialling: map[string]bool{}, heard: map[string]bool{},
	}
}

// Dial makes the connection to one host of the inventory.
type Dial func(ctx context.Context, c *inventory.Cluster, h inventory.Host, baseDir string) (host.Host, error)

// SSH is the Dial that the program uses.
func SSH(ctx context.Context, c *inventory.Cluster, h inventory.Host, baseDir string) (host.Host, error) {
	config, err := host.ConfigFor(ctx, c, h, baseDir)
	if err != nil {
		return nil, err
	}
	return host.Dial(ctx, config)
}

// Connect connects to all hosts in parallel. Unreachable hosts are recorded, not an
// error: each workflow decides which hosts it needs (see RequireAll). The caller must
// close the session.
func Connect(ctx context.Context, c *inventory.Cluster, baseDir string, dial Dial) *Site {
	s := newSite(c, baseDir)
	s.connect(ctx, c.Spec.Hosts, dial)
	s.members = s.newMembers()
	return s
}

// connect dials the hosts in parallel and records the results.
func (s *Site) connect(ctx context.Context, hosts []inventory.Host, dial Dial) {
	var all sync.WaitGroup
	for _, h := range hosts {
		all.Go(func() {
			conn, err := dial(ctx, s.Cluster, h, s.BaseDir)
			s.mu.Lock()
			defer s.mu.Unlock()
			if err != nil {
				s.down[h.Name] = err
				return
			}
			s.hosts[h.Name] = conn
		})
	}
	all.Wait()
}

// Close ends all connections.
func (s *Site) Close() error {
	s.cleanUp()
	err := s.members.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, h := range s.hosts {
		err = errors.Join(err, h.Close())
	}
	return err
}

// ReadOnly blocks all changes to hosts, etcd and the API through this session.
func (s *Site) ReadOnly() {
	for name, h := range s.hosts {
		s.hosts[name] = host.ReadOnly(h)
	}
	s.members.ReadOnly()
	s.readOnly = true
}

// Planning reports whether the session rejects changes. A plan does not wait or retry.
func (s *Site) Planning() bool { return s.readOnly }

// Defer calls release when the current workflow ends, or else when the session closes.
func (s *Site) Defer(release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cleanups = append(s.cleanups, release)
}

func (s *Site) cleanUp() {
	s.mu.Lock()
	all := s.cleanups
	s.cleanups = nil
	s.mu.Unlock()
	for _, release := range slices.Backward(all) {
		release()
	}
}

// UnreachableError names every host that could not be connected to.
type UnreachableError struct {
	Err error
	Run string // what to run; "" for the default advice
}

func (e *UnreachableError) Error() string { return e.Err.Error() }
func (e *UnreachableError) Unwrap() error { return e.Err }

// RequireAll returns an *UnreachableError unless every host is connected.
func (s *Site) RequireAll() error {
	var all []error
	for _, h := range s.Cluster.Spec.Hosts {
		all = append(all, s.down[h.Name])
	}
	if err := phase.Join(onceForEachBastion(all)...); err != nil {
		return &UnreachableError{Err: err}
	}
	return nil
}

// requireLiving is RequireAll for a running cluster without the hosts declared lost. If
// more nodes are down, not counting newcomers, the error says what to run.
func (s *Site) requireLiving(lost []inventory.Host, newcomers []string) error {
	err := s.RequireAll()
	var away *UnreachableError
	if !errors.As(err, &away) {
		return err
	}
	dead, workers := slices.Clone(lost), false
	for _, ih := range s.Cluster.Nodes() {
		if s.Down()[ih.Name] != nil && !slices.Contains(newcomers, ih.Name) {
			dead = append(dead, ih)
			workers = workers || ih.Role == inventory.RoleWorker
		}
	}
	if len(dead) > len(lost) {
		away.Run = "power on hosts that are only switched off; " + namedAtOnce(namesOf(dead), workers) + "; delete a dead balancer from the inventory"
	}
	return away
}

// namedAtOnce returns the commands for several dead hosts. They must be named together,
// because a command needs all other hosts reachable. Only masters can be replaced.
func namedAtOnce(dead []string, workers bool) string {
	names := strings.Join(dead, " ")
	if workers {
		return "remove all dead hosts at once: ha-install remove --dead INVENTORY " + names + ", then add new ones with ha-install apply INVENTORY"
	}
	return "name all dead hosts at once, " + names + ": ha-install replace --with NEWHOSTS INVENTORY " + names + " to replace masters, or ha-install remove --dead INVENTORY " + names
}

// onceForEachBastion merges the errors of all hosts behind a failed bastion into one.
func onceForEachBastion(all []error) []error {
	var out []error
	said := map[string]*host.BastionError{}
	for _, err := range all {
		var bastion *host.BastionError
		if !errors.As(err, &bastion) {
			out = append(out, err)
			continue
		}
		text := bastion.Err.Error()
		if first := said[text]; first != nil {
			first.Host += ", " + bastion.Host
			continue
		}
		said[text] = &host.BastionError{Host: bastion.Host, Err: bastion.Err}
		out = append(out, said[text])
	}
	return out
}

// Down returns the errors of unreachable hosts, by host name.
func (s *Site) Down() map[string]error { return s.down }

// host returns the connection to a host of the inventory.
func (s *Site) host(name string) (host.Host, error) {
	s.mu.Lock()
	waiting := s.pending[name]
	s.mu.Unlock()
	if waiting != nil {
		<-waiting // bounded by the connection deadline
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if h, ok := s.hosts[name]; ok {
		return h, nil
	}
	if err := s.down[name]; err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("%s: not in the inventory", name)
}

// connected returns the hosts that are connected, in the inventory's order.
func (s *Site) connected(hosts []inventory.Host) []inventory.Host {
	s.mu.Lock()
	defer s.mu.Unlock()
	var up []inventory.Host
	for _, h := range hosts {
		if s.hosts[h.Name] != nil {
			up = append(up, h)
		}
	}
	return up
}

// onAll runs f on the given hosts at once and returns every error, in the
// order of the hosts' names.
func (s *Site) onAll(ctx context.Context, hosts []inventory.Host, f func(context.Context, inventory.Host, host.Host) error) error {
	failed := map[string]error{}
	var mu sync.Mutex
	var group errgroup.Group
	for _, ih := range hosts {
		group.Go(func() error {
			h, err := s.host(ih.Name)
			if err == nil {
				err = f(ctx, ih, h)
			}
			if err != nil {
				mu.Lock()
				failed[ih.Name] = err
				mu.Unlock()
			}
			return nil
		})
	}
	_ = group.Wait() // errors are gathered above, each with its host
	var all []error
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		all = append(all, onHost(name, failed[name]))
	}
	return phase.Join(all...)
}

// onHost prefixes err with the host's name, unless it already starts with it.
func onHost(name string, err error) error {
	if err == nil || strings.HasPrefix(err.Error(), name+": ") {
		return err
	}
	return fmt.Errorf("%s: %w", name, err)
}

// apiPort is where every API server listens on its own host.
const apiPort = "6443"

// api returns a client for a host's API server, using the host's admin kubeconfig.
func (s *Site) api(ctx context.Context, ih inventory.Host) (*kube.Client, error) {
	s.mu.Lock()
	cached := s.apis[ih.Name]
	s.mu.Unlock()
	if cached != nil {
		return cached, nil
	}
	h, err := s.host(ih.Name)
	if err != nil {
		return nil, err
	}
	kubeconfig, err := h.ReadFile(ctx, kube.AdminConf)
	if err != nil {
		return nil, onHost(ih.Name, err)
	}
	client, err := kube.NewClient(h, net.JoinHostPort(ih.IP().String(), apiPort), kubeconfig, s.mayAct)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", ih.Name, err)
	}
	s.mu.Lock()
	s.apis[ih.Name] = client
	s.mu.Unlock()
	return client, nil
}

// anyAPI returns a client for the first API server that is ready.
func (s *Site) anyAPI(ctx context.Context) (*kube.Client, error) {
	var seen []error
	for _, ih := range s.connected(s.Cluster.ControlPlanes()) {
		client, err := s.api(ctx, ih)
		if err == nil {
			err = client.ReadyLately(ctx)
		}
		if err == nil {
			return client, nil
		}
		seen = append(seen, err)
	}
	if len(seen) == 0 {
		return nil, errors.New("no control plane host is reachable")
	}
	return nil, fmt.Errorf("no API server is ready: %w", phase.Join(seen...))
}

// endpoint is the address that clients use for the API, "host:port".
func (s *Site) endpoint() string { return s.Cluster.Spec.Endpoint.Address() }
