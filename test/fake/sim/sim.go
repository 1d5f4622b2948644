// Package sim simulates hosts in memory: files, packages, systemd units, images and steps,
// behind the same interface as SSH hosts. They keep state and are strict: an unknown command
// fails the test.
//
// A [Cut] injects a fault at any call to a host, its etcd or its API server. [World.Watch]
// captures the world after any change, as kill -9 would leave it. With Slow, operations take
// realistic time, which is free under testing/synctest.
//
// A step is a long command that runs detached on a host. It consists of acts, and a fault may
// occur between any two. Package fidelity compares the simulator with real hosts.
package sim

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/test/fake/kubeapi"
	"github.com/ha-install/ha-install/test/helper/fakeclock"
)

// World is a set of hosts and at most one fault.
type World struct {
	// Slow makes hosts take the time that real ones take.
	Slow bool
	// Latency delays every call and every request through a tunnel.
	Latency time.Duration
	// MayLoseQuorum allows the cluster to lose quorum, as in a reset or restore.
	MayLoseQuorum bool
	// MayLoseEndpoint is for a run that has announced that.
	MayLoseEndpoint bool
	// MayRotateCA allows replacing the CA set.
	MayRotateCA bool
	// Endpoints is not nil while the endpoint may change. Connections then follow the running balancers'
	// configurations. The listed endpoints, and those of the kubelets, must be served at all times.
	Endpoints []string
	// UnpausedTransfers counts the leadership transfers during which an unpaused API server could have
	// lost a write.
	UnpausedTransfers int
	// MayLeave are the names of voters that may be removed.
	MayLeave []string
	// SharedDNS names the node that answers all lookups while the DNS Service does not prefer the client's.
	SharedDNS string
	// PodsCut names nodes whose pods do not reach each other.
	PodsCut []string
	// IPv6Cut names a host whose pods nobody reaches over IPv6.
	IPv6Cut string
	// Strangers are foreign servers, by address and port.
	Strangers map[string]Stranger
	// SnapshotObjects makes snapshots include the objects that a restore to new hosts reads.
	SnapshotObjects bool
	// Stored holds the objects that a restore brings back; nil keeps the current ones.
	Stored *kubeapi.Server
	// Outside is the user's own balancer, at the endpoint's address; nil where
	// the hosts balance.
	Outside *Outside
	// API is what all API servers of the cluster serve.
	API *kubeapi.Server

	t testing.TB

	mu     sync.Mutex
	hosts  map[string]*Host
	byName []*Host
	counts map[[2]string]int // calls, by host and name
	trace  []Call
	cut    *Cut
	watch  func(Moment)
	stop   context.CancelFunc
	dead   bool
	// faulted is set once the cut of this run has struck.
	faulted bool
	vip     string
	port    string // in the hosts' kubeconfigs
	cilium  bool   // the inventory has it
	units   map[string]unitKind
	script  map[string]Script
	talks   map[string]Talk
	ends    map[*byte]time.Time            // certificate expiry, cached by file content
	pods    map[*byte]corev1.Pod           // parsed manifests, likewise
	sets    map[[len(caFiles)]*byte]string // of CA files, by their contents
	tls     map[[3]*byte]*tls.Config       // of servers, by their certificate, key and CA
	names   map[named]bool                 // whether a certificate has a name
	trusted map[[2]*byte]bool              // whether a CA accepts a certificate
	served  map[string]bool                // by node, whether it had its endpoint at the last check; see FollowEndpoints
	servers parsed[[][]byte]               // the serverLine of kubeconfigs
	lists   parsed[[][]string]             // the server lines of HAProxy's files
	steps   map[string]StepScript
	temp    string
	etcd    etcdState
	audits  audit
	asleep  []*lock
	ended   bool
	going   sync.WaitGroup // background work of the hosts

	seals     int                  // the pieces of snapshots that were sealed
	written   int                  // the calls of Write that were acknowledged
	snapshots map[string]*contents // by their labels; see KeepSnapshots
	logTo     string               // see KeepLog

	olderPeers []string // "HOST SUM" of each keepalived.conf that Revert has brought back
}

// Script stands in for a shell script that the product sends.
// It runs under the world's lock.
type Script func(h *Host, args []string) ([]byte, error)

// Talk stands in for an interactive script.
type Talk func(h *Host, args []string, in io.Reader, out io.Writer) error

// StepScript stands in for a script that runs as a step, and returns its acts.
type StepScript func(h *Host, args []string) []func() error

// New makes one bare Debian host for each host of the inventory.
func New(t testing.TB, c *inventory.Cluster) *World {
	fakeclock.Require(t)
	w := &World{
		t: t, hosts: map[string]*Host{}, counts: map[[2]string]int{}, vip: c.Spec.Endpoint.Host, units: unitKinds(),
		script: map[string]Script{}, talks: map[string]Talk{}, steps: map[string]StepScript{}, API: kubeapi.New(), ends: map[*byte]time.Time{}, pods: map[*byte]corev1.Pod{}, tls: map[[3]*byte]*tls.Config{}, trusted: map[[2]*byte]bool{}, names: map[named]bool{}, sets: map[[len(caFiles)]*byte]string{},
	}
	if w.port = "6443"; c.BalancesLocally() {
		w.port = fmt.Sprint(c.Spec.Endpoint.Port)
	}
	w.cilium = c.Spec.Network.CNI.Plugin == inventory.CNICilium
	control(w.API)
	t.Cleanup(w.end)
	for _, ih := range c.Spec.Hosts {
		w.hosts[ih.Name] = newHost(w, ih)
	}
	for _, name := range slices.Sorted(maps.Keys(w.hosts)) {
		w.byName = append(w.byName, w.hosts[name])
	}
	return w
}

// end stops the hosts' background work, which must not outlive a synctest bubble.
func (w *World) end() {
	w.mu.Lock()
	w.ended = true
	w.mu.Unlock()
	w.going.Wait()
}

// TempDir is a directory on the operator's machine, the same for all runs.
func (w *World) TempDir() string {
	if w.temp == "" {
		w.temp = w.t.TempDir()
	}
	return w.temp
}

// Host returns the named host.
func (w *World) Host(name string) *Host {
	h, ok := w.hosts[name]
	if !ok {
		w.t.Fatalf("sim: no host %s", name)
	}
	return h
}

// Dial is a session.Dial.
func (w *World) Dial(_ context.Context, _ *inventory.Cluster, ih inventory.Host, _ string) (host.Host, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	h := w.hosts[ih.Name]
	for _, other := range w.hosts {
		if h.moved && other.address == ih.IP().String() { // the address decides, not the name
			h = other
		}
	}
	if h.off || h.lost() || h.moved && h.address != ih.IP().String() {
		return nil, h.unreachable()
	}
	return &connection{Host: h}, nil
}

func (h *Host) unreachable() error {
	return &host.UnreachableError{Host: h.name, Address: h.address + ":22", Err: syscall.ETIMEDOUT}
}

// Begin starts a run of the installer. It resets the call counts and arms the cut, if any. The
// returned context ends when the installer dies.
func (w *World) Begin(ctx context.Context, cut *Cut) context.Context {
	w.mu.Lock()
	defer w.mu.Unlock()
	ctx, w.stop = context.WithCancel(ctx)
	w.counts, w.trace, w.cut, w.dead, w.faulted = map[[2]string]int{}, nil, cut, false, false
	for _, h := range w.hosts { // release the locks of earlier runs
		h.holder, h.unfollowed = nil, nil
		h.endServer()
	}
	w.acceptLosses() // damage done by the test is no violation
	return ctx
}

// CutReached reports whether the cut of this run was reached.
func (w *World) CutReached() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.cut == nil
}

// Trace is every call of the run so far.
func (w *World) Trace() []Call {
	w.mu.Lock()
	defer w.mu.Unlock()
	return append([]Call(nil), w.trace...)
}

// Votes is the member list, one "name role" for each, in the order of joining.
func (w *World) Votes() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.etcd.votes()
}

// AddGhost lists a voter that is on no host.
func (w *World) AddGhost(address string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.etcd.members = append(w.etcd.members, &member{id: 0xdead<<48 | 1, name: "ghost", peerURL: "https://" + address + ":2380"})
}

// Wipe makes a host bare again, as if it were reinstalled.
func (w *World) Wipe(c *inventory.Cluster, name string) {
	ih, _ := c.HostByName(name)
	w.mu.Lock()
	defer w.mu.Unlock()
	old := w.hosts[name]
	servers, tunnels, damaged := old.servers, old.tunnels, old.damaged
	address, peerURL, moved := old.address, old.peerURL, old.moved
	if *old = *newHost(w, ih); moved {
		old.address, old.peerURL, old.moved = address, peerURL, true
	}
	old.servers, old.tunnels = servers, tunnels
	old.damaged = damaged // its Node may still be not ready
}

// Lost lists the cluster data and keys that were deleted or overwritten.
func (w *World) Lost() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var all []string
	for _, h := range w.sorted() {
		for _, l := range h.Lost {
			all = append(all, fmt.Sprintf("%s: %s", h.name, l))
		}
	}
	return all
}
