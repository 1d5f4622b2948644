package etcd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/templates/timing"
)

// Members observes and changes one cluster's members. It keeps one connection
// for each member, because gates run every few seconds. Its methods may be
// called concurrently.
type Members struct {
	targets  []Target
	before   func(context.Context) error // can veto each change; may be nil
	now      func() time.Time
	readOnly bool

	mu        sync.Mutex
	conns     map[route]*conn
	certs     map[string]cachedTLS // by host
	reading   singleflight.Group   // of certs, by host
	forgotten map[string]int       // calls of Forget, by host
	down      map[string]time.Time // by peer URL: when the member stopped answering
	history   []quorum.Sample
	sizes     map[string]int64 // of the databases, by the hosts that answered the last observation
	closed    bool
}

// route is where a connection goes to, and through which host.
type route struct{ to, via string }

var errClosed = errors.New("etcd members: already closed")

// NewMembers returns a client for the members on the given hosts, without connecting. The
// optional before runs before each change; an error cancels the change.
func NewMembers(targets []Target, before func(context.Context) error) *Members {
	return &Members{before: before, targets: slices.Clone(targets), now: time.Now, conns: map[route]*conn{}, certs: map[string]cachedTLS{}, forgotten: map[string]int{}, down: map[string]time.Time{}}
}

// ReadOnly disables the write probe. Call it before any other method.
func (m *Members) ReadOnly() { m.readOnly = true }

// Close ends all connections.
func (m *Members) Close() error {
	m.mu.Lock()
	conns := m.conns
	m.conns, m.closed = map[route]*conn{}, true
	m.mu.Unlock()
	for _, c := range conns {
		c.Close()
	}
	return nil
}

// Forget drops the connections through the named host. Call it after the host's
// certificates or SSH connection have changed.
func (m *Members) Forget(host string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.certs, host)
	m.forgotten[host]++
	m.reading.Forget(host)
	for r, c := range m.conns {
		if r.via == host {
			delete(m.conns, r)
			go c.Close()
		}
	}
}

func (m *Members) kept(r route) *conn {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.conns[r]
}

// keep caches a connection that has answered, and returns the one to use, or nil after Close. If another caller
// has connected meanwhile, its connection stays: it may be in use.
func (m *Members) keep(r route, c *conn) *conn {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil
	}
	if m.conns[r] == nil {
		m.conns[r] = c
	}
	return m.conns[r]
}

func (m *Members) drop(r route, c *conn) {
	m.mu.Lock()
	if m.conns[r] == c {
		delete(m.conns, r)
	}
	m.mu.Unlock()
	c.Close()
}

// reach gets the status of the member at url through a host. A kept connection
// that fails is replaced by a new one once: the member may have restarted.
func (m *Members) reach(ctx context.Context, url string, via Target) (*conn, *quorum.Status, quorum.Attempt) {
	r := route{to: url, via: via.Name}
	if c := m.kept(r); c != nil {
		s, err := c.status(ctx)
		if err == nil {
			return c, s, quorum.Attempt{Via: via.Name, Outcome: quorum.Answered}
		}
		m.drop(r, c)
		if isTimeout(err) {
			return nil, nil, quorum.Attempt{Via: via.Name, Outcome: quorum.Hung, Err: "no answer in time"}
		}
	}
	cfg, err := m.clientTLS(ctx, via)
	if err != nil {
		// The certificate is read over SSH, so "not found" proves that the host works.
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil, quorum.Attempt{Via: via.Name, Outcome: quorum.NoCertificate, Err: err.Error()}
		}
		return nil, nil, quorum.Attempt{Via: via.Name, Outcome: quorum.VantageDown, Err: strings.TrimPrefix(reason(errors.Unwrap(err)), via.Name+": ")}
	}
	ctx, cancel := timing.WithTimeout(ctx, CallTimeout, timing.RequestTrips)
	defer cancel()
	c, err := connect(ctx, url, via, cfg)
	if err != nil {
		return nil, nil, quorum.Attempt{Via: via.Name, Outcome: classifyDial(err), Err: reason(err)}
	}
	s, err := c.status(ctx)
	if err != nil {
		o, why := c.outcome(err)
		c.Close()
		return nil, nil, quorum.Attempt{Via: via.Name, Outcome: o, Err: why}
	}
	kept := m.keep(r, c)
	if kept != c {
		c.Close()
	}
	if kept == nil {
		return nil, nil, quorum.Attempt{Via: via.Name, Outcome: quorum.VantageDown, Err: errClosed.Error()}
	}
	return kept, s, quorum.Attempt{Via: via.Name, Outcome: quorum.Answered}
}

// tlsLifetime is how long a client certificate is used before it is read again.
const tlsLifetime = time.Minute

// cachedTLS is a host's client certificate and when it was read.
type cachedTLS struct {
	cfg *tls.Config
	at  time.Time
}

// clientTLS reads a host's client certificate over its own connection.
func (m *Members) clientTLS(ctx context.Context, t Target) (*tls.Config, error) {
	m.mu.Lock()
	c, forgotten := m.certs[t.Name], m.forgotten[t.Name]
	m.mu.Unlock()
	if c.cfg != nil && m.now().Sub(c.at) < tlsLifetime {
		return c.cfg, nil
	}
	read := m.reading.DoChan(t.Name, func() (any, error) { // concurrent callers share the read
		cfg, err := within(context.WithoutCancel(ctx), timing.Allow(ctx, DialTimeout, timing.ReadTrips), t.TLS, func(*tls.Config) {})
		m.mu.Lock()
		defer m.mu.Unlock()
		if err == nil && forgotten == m.forgotten[t.Name] {
			m.certs[t.Name] = cachedTLS{cfg, m.now()}
		}
		return cfg, err
	})
	var r singleflight.Result
	select {
	case r = <-read:
	case <-ctx.Done():
		r.Err = ctx.Err()
	}
	if r.Err != nil {
		return nil, fmt.Errorf("%s: etcd client certificate: %w", t.Name, r.Err)
	}
	return r.Val.(*tls.Config), nil
}

// remember stores a sample, so that later probes can judge stability.
func (m *Members) remember(s quorum.Sample) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.history = append(m.history, s)
	for len(m.history) > 0 && s.At.Sub(m.history[0].At) > quorum.SampleLifetime {
		m.history = m.history[1:]
	}
}

// downSince records whether a member answered, and returns when it stopped answering.
func (m *Members) downSince(peerURL string, answered bool) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := quorum.NormalURL(peerURL)
	if answered {
		delete(m.down, key)
		return time.Time{}
	}
	if m.down[key].IsZero() {
		m.down[key] = m.now()
	}
	return m.down[key]
}

// SilentSince dates the silence of a member back to what the caller has proven, so that a gate does not wait for it again.
// It changes nothing for a member that has answered the last probe, and the next answer ends the silence as always.
func (m *Members) SilentSince(peerURL string, since time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := quorum.NormalURL(peerURL)
	if m.down[key].After(since) {
		m.down[key] = since
	}
}

// act makes one change within CallTimeout, if it is allowed.
func (m *Members) act(ctx context.Context, f func(context.Context) error) error {
	if err := m.mayAct(ctx); err != nil {
		return err
	}
	ctx, cancel := timing.WithTimeout(ctx, CallTimeout, timing.CallTrips)
	defer cancel()
	return f(ctx)
}

func (m *Members) mayAct(ctx context.Context) error {
	if m.before == nil {
		return nil
	}
	if err := m.before(ctx); err != nil {
		return &notAllowedError{err}
	}
	return nil
}

// notAllowedError wraps a veto of the before hook, which is never retried.
type notAllowedError struct{ error }

func (e *notAllowedError) Unwrap() error { return e.error }

func (m *Members) wasDown(peerURL string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.down[quorum.NormalURL(peerURL)].IsZero()
}
