package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates/timing"
)

// Session is the inventory and the connections to its hosts.
type Session struct {
	Cluster *inventory.Cluster
	BaseDir string // what relative paths in the inventory are relative to
	// Operation describes this run to other operators and in the journal.
	Operation Operation
	// Operator dials from the local machine. If nil, status does not probe the endpoint from here.
	Operator kube.Dialer
	// Log shows the progress of downloads, which come before the first phase. It may be nil.
	Log io.Writer

	hosts map[string]host.Host
	down  map[string]error // unreachable hosts
	Etcd  *etcd.Members
	lock  *clusterLock // held by the running operation; nil for a read-only one
	// readOnly forbids all changes, even temporary ones.
	readOnly  bool
	platforms sync.Map // cache of Platform, by host name
	// endpointChange is the masters' record, as a workflow found it.
	endpointChange *state.EndpointChange
	admission      *admission
	repair         *repair // nil unless the workflow has CanSpare
	// absent is what the hosts that are out of service said before they were left out.
	absent     map[string]gatekeeper.Host
	beforeLock beforeLock
	silent     *silentHosts

	mu         sync.Mutex
	proof      cachedVerdict           // the latest proof of quorum
	cleanups   []func()                // see Defer
	apis       map[string]*kube.Client // by host name
	byHostname map[string]string       // masters by their OS hostname, filled on demand
	leftOut    map[string]error        // workers that the workflow goes on without; replaced, never changed
	maxLeftOut int
	omitted    map[string]string // why a subset lacks hosts of the inventory; never changed

	// State for connecting in the background, during which mu guards all maps.
	dial         Dial
	began        time.Time
	timeoutScale float64                  // scales the status timeouts
	pending      map[string]chan struct{} // hosts being waited for; closed when the wait ends
	dialling     map[string]bool
	greeted      map[string]bool // hosts whose sshd sent its banner
	logins       logins
	closed       bool
}

func newSession(c *inventory.Cluster, baseDir string) *Session {
	return &Session{
		Cluster: c, BaseDir: baseDir,
		timeoutScale: timing.Scale(len(c.Spec.Hosts)),
		admission:    &admission{},
		silent:       &silentHosts{},
		hosts:        map[string]host.Host{},
		down:         map[string]error{},
		apis:         map[string]*kube.Client{},
		byHostname:   map[string]string{},
		dialling:     map[string]bool{},
		greeted:      map[string]bool{},
	}
}

// Dial makes the connection to one host of the inventory.
type Dial func(ctx context.Context, c *inventory.Cluster, h inventory.Host, baseDir string) (host.Host, error)

// Close ends all connections.
func (s *Session) Close() error {
	s.cleanUp()
	err := s.Etcd.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, h := range s.hosts {
		err = errors.Join(err, h.Close())
	}
	return err
}

// SetReadOnly blocks all changes to hosts, etcd and the API through this session.
func (s *Session) SetReadOnly() {
	for name, h := range s.hosts {
		s.hosts[name] = host.ReadOnly(h)
	}
	s.Etcd.ReadOnly()
	s.readOnly = true
}

// Planning reports whether the session rejects changes. A plan does not wait or retry.
func (s *Session) Planning() bool { return s.readOnly }

// Defer calls release when the current workflow ends, or else when the session closes.
func (s *Session) Defer(release func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cleanups = append(s.cleanups, release)
}

func (s *Session) cleanUp() {
	s.mu.Lock()
	all := s.cleanups
	s.cleanups = nil
	s.mu.Unlock()
	for _, release := range slices.Backward(all) {
		release()
	}
}

// Down returns the errors of unreachable hosts, by host name.
func (s *Session) Down() map[string]error { return s.down }

// Host returns the connection to a host of the inventory.
func (s *Session) Host(name string) (host.Host, error) {
	s.mu.Lock()
	waiting := s.pending[name]
	s.mu.Unlock()
	if waiting != nil {
		<-waiting // bounded by the connection deadline
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.leftOut[name]; err != nil {
		return nil, err
	}
	if h, ok := s.hosts[name]; ok {
		return h, nil
	}
	if err := s.down[name]; err != nil {
		return nil, err
	}
	return nil, fmt.Errorf("%s: %s", name, cmp.Or(s.omitted[name], "not in the inventory"))
}

// Connected returns the hosts that are connected, in the inventory's order.
func (s *Session) Connected(hosts []inventory.Host) []inventory.Host {
	s.mu.Lock()
	defer s.mu.Unlock()
	var up []inventory.Host
	for _, h := range hosts {
		if s.hosts[h.Name] != nil && s.leftOut[h.Name] == nil {
			up = append(up, h)
		}
	}
	return up
}

// Each runs f on the given hosts at once and returns every error, in the
// order of the hosts' names. It skips hosts that are left out.
func (s *Session) Each(ctx context.Context, hosts []inventory.Host, f func(context.Context, inventory.Host, host.Host) error) error {
	return joinByHost(s.each(ctx, hosts, f))
}

func (s *Session) each(ctx context.Context, hosts []inventory.Host, f func(context.Context, inventory.Host, host.Host) error) map[string]error {
	failed := map[string]error{}
	var mu sync.Mutex
	parallel.Range(s.Remaining(hosts), func(_ int, ih inventory.Host) {
		h, err := s.Host(ih.Name)
		if err == nil {
			err = f(ctx, ih, h)
		}
		if err != nil {
			mu.Lock()
			failed[ih.Name] = err
			mu.Unlock()
		}
	})
	return failed
}

// Path resolves a path relative to the inventory's directory.
func (s *Session) Path(name string) string { return sshconn.Absolute(name, s.BaseDir) }
