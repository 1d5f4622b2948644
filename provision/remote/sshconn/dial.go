package sshconn

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// Conn is one verified, logged-in SSH connection. It does not reconnect.
type Conn struct {
	Client  *ssh.Client
	closers []func() // bastion first
	done    chan struct{}
	once    sync.Once
	cause   error
	// serving is closed when sshd has answered a request. PAM's session may delay that by
	// seconds after the login.
	serving chan struct{}
}

// Done is closed when the connection has ended.
func (c *Conn) Done() <-chan struct{} { return c.done }

// Cause says why the connection ended. Call it only after Done is closed.
func (c *Conn) Cause() error { return c.cause }

// LostGrace is how far apart a channel and its connection may report the same failure.
const LostGrace = 200 * time.Millisecond

// LostWith reports whether a channel's error came with the loss of the connection.
func (c *Conn) LostWith(err error) bool {
	if c.Dead() {
		return true
	}
	if errors.As(err, new(*ssh.OpenChannelError)) {
		return false
	}
	// A channel can fail just before its connection does, and the library has no single
	// error for that.
	t := time.NewTimer(LostGrace)
	defer t.Stop()
	select {
	case <-c.done:
		return true
	case <-t.C:
		return false
	}
}

// Open connects, through the bastions, and verifies every host on the way.
func Open(ctx context.Context, cfg Config) (*Conn, error) {
	cfg = cfg.WithDefaults()
	address := cfg.HostPort()
	verify, err := newVerifier(cfg)
	if err != nil {
		return nil, err
	}
	ids, err := loadIdentities(cfg)
	if err != nil {
		return nil, err
	}
	defer ids.close()
	keys, err := newLogin(cfg, ids)
	if err != nil {
		return nil, err
	}
	for drops := 1; ; {
		c, err := openOnce(ctx, cfg, address, verify, keys)
		var refused *host.AuthError
		switch {
		case err == nil:
			keys.succeeded()
			return c, nil
		case errors.As(err, new(*host.BastionError)): // the bastion's dial has retried already
			return nil, err
		case errors.As(err, &refused) && keys.again(refused):
		case errors.Is(err, errKeyType) && !verify.any:
			verify.any = true // fetch the host's actual key, to report it
		case droppedEarly(err) && drops < dropAttempts && phase.Pause(ctx, dropPause):
			drops++
		default:
			return nil, err
		}
	}
}

// sshd drops new connections when too many are logging in (MaxStartups), so we retry. A
// penalty looks the same, and retries do not extend it.
const (
	dropAttempts = 3
	dropPause    = 500 * time.Millisecond
)

// errKeyType means that the host has no key of a type that is on record for it.
var errKeyType = errors.New("no host key of a known type")

func droppedEarly(err error) bool {
	return errors.Is(err, host.ErrPenalized) || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

func openOnce(ctx context.Context, cfg Config, address string, verify *verifier, keys *login) (*Conn, error) {
	c := &Conn{done: make(chan struct{}), serving: make(chan struct{})}
	raw, err := c.dialTCP(ctx, cfg, address)
	if err != nil {
		c.Shut(err)
		return nil, err
	}
	watched := &watchedConn{Conn: raw, greeted: func() { host.Greeted(ctx) }}
	watched.touch()
	client, err := handshake(ctx, cfg, watched, address, verify, keys)
	if err != nil {
		if watched.notAllowed.Load() {
			err = &host.UnreachableError{Host: cfg.Name, Address: address, Err: host.ErrPenalized}
		}
		raw.Close()
		c.Shut(err)
		return nil, err
	}
	c.Client = client
	go func() { c.Shut(client.Wait()) }()
	go c.measure(timing.LinkOf(ctx), watched, cfg)
	go c.keepAlive(timing.LinkOf(ctx), watched, cfg.KeepAlive)
	return c, nil
}

// dialTCP reaches the host's sshd, directly or through its bastion.
func (c *Conn) dialTCP(ctx context.Context, cfg Config, address string) (net.Conn, error) {
	ctx, cancel := timing.WithTimeout(ctx, cfg.ConnectTimeout, timing.HandshakeTrips)
	defer cancel()
	if cfg.Bastion == nil {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, &host.UnreachableError{Host: cfg.Name, Address: address, Err: err}
		}
		return conn, nil
	}
	b, release, err := useBastion(ctx, cfg.Bastion.WithDefaults())
	if err != nil {
		return nil, &host.BastionError{Host: cfg.Name, Err: err}
	}
	c.closers = append(c.closers, release)
	conn, err := b.Client.DialContext(ctx, "tcp", address)
	if err != nil {
		if ctx.Err() == nil && b.LostWith(err) {
			err = fmt.Errorf("%w: %w", io.EOF, err) // the shared connection has just ended: worth another try
		}
		err = fmt.Errorf("through bastion %s: %w", cfg.Bastion.Address, TunnelError(err))
		return nil, &host.UnreachableError{Host: cfg.Name, Address: address, Err: err}
	}
	return WithDeadlines(conn, "", address), nil
}

// handshake runs the SSH handshake on a TCP connection, within the connect timeout.
func handshake(ctx context.Context, cfg Config, conn net.Conn, address string, verify *verifier, keys *login) (*ssh.Client, error) {
	cc := &ssh.ClientConfig{
		User:              cfg.User,
		AuthCallback:      keys.begin(),
		HostKeyCallback:   verify.check,
		HostKeyAlgorithms: verify.algorithms(),
		ClientVersion:     "SSH-2.0-ha-install",
	}
	deadline := time.Now().Add(timing.LinkOf(ctx).Allow(cfg.ConnectTimeout, timing.LoginTrips))
	if d, ok := ctx.Deadline(); ok && d.Before(deadline) {
		deadline = d
	}
	if err := conn.SetDeadline(deadline); err != nil {
		return nil, &host.UnreachableError{Host: cfg.Name, Address: address, Err: err}
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	c, chans, reqs, err := ssh.NewClientConn(conn, address, cc)
	if !stop() && err == nil { // cancelled at the last moment
		c.Close()
		err = ctx.Err()
	}
	if err != nil {
		return nil, handshakeError(ctx, cfg, address, verify, keys, err)
	}
	if err := conn.SetDeadline(time.Time{}); err != nil {
		c.Close()
		return nil, &host.UnreachableError{Host: cfg.Name, Address: address, Err: err}
	}
	return ssh.NewClient(c, chans, reqs), nil
}

// handshakeError classifies a failed handshake: host key, authentication or unreachable.
func handshakeError(ctx context.Context, cfg Config, address string, verify *verifier, keys *login, err error) error {
	var key *host.HostKeyError
	var algo *ssh.AlgorithmNegotiationError
	switch {
	case errors.As(err, &key):
		return key
	case errors.As(err, &algo) && strings.Contains(algo.What, "host key"):
		return &host.UnreachableError{Host: cfg.Name, Address: address, Err: fmt.Errorf("%w: %w", errKeyType, err)}
	case ctx.Err() != nil:
		return &host.UnreachableError{Host: cfg.Name, Address: address, Err: ctx.Err()}
	case strings.Contains(err.Error(), "unable to authenticate"), tooManyKeys(err):
		return keys.refusal(address, err)
	default:
		return &host.UnreachableError{Host: cfg.Name, Address: address, Err: err}
	}
}

// Shut closes the connection and releases its bastion. Only the first cause is kept.
func (c *Conn) Shut(cause error) {
	c.once.Do(func() {
		if cause == nil {
			cause = io.EOF
		}
		c.cause = cause
		close(c.done)
		if c.Client != nil {
			c.Client.Close()
		}
		for i := len(c.closers) - 1; i >= 0; i-- {
			c.closers[i]()
		}
	})
}

// Dead reports whether the connection has ended.
func (c *Conn) Dead() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// keepAlive closes the connection after 2.5 intervals of silence. Any received byte counts
// as a reply, because on a slow link the reply queues behind other data.
func (c *Conn) keepAlive(link *timing.Link, conn *watchedConn, every time.Duration) {
	t := time.NewTicker(every)
	defer t.Stop()
	for {
		select {
		case <-c.done:
			return
		case <-t.C:
		}
		if silent := conn.silence(); silent > link.Allow(every*5/2, timing.CallTrips) {
			c.Shut(fmt.Errorf("no response for %s", silent.Round(time.Second)))
			return
		}
	}
}

// uploadBytes is how much a connection must have sent since the last measurement to count as loaded.
const uploadBytes = 256 << 10

// measure sends the keepalive requests, and records their round trips. The first one may wait
// for the login to finish, so it does not count. An upload changes the round trip, so it measures
// five times as often during one, and at its end.
func (c *Conn) measure(link *timing.Link, conn *watchedConn, cfg Config) {
	answered := c.ping()
	close(c.serving)
	const looks = 5
	t := time.NewTicker(max(cfg.KeepAlive/looks, 1))
	defer t.Stop()
	for n, loaded := 0, false; answered; n++ {
		if n%looks == 0 || loaded || conn.sent.Load() >= uploadBytes {
			record, began := link.Record, time.Now()
			if loaded = conn.sent.Swap(0) >= uploadBytes; loaded {
				record = link.RecordLoaded
			}
			if answered = c.ping(); answered {
				record(cfg.Name, time.Since(began))
			}
		}
		select {
		case <-c.done:
			return
		case <-t.C:
		}
	}
}

// ping reports whether the peer has answered. "Unknown request" also proves that it is alive.
func (c *Conn) ping() bool {
	_, _, err := c.Client.SendRequest("keepalive@openssh.com", true, nil)
	return err == nil
}

// watchedConn records the time of the last read, and calls greeted on the first.
type watchedConn struct {
	net.Conn
	last    atomic.Int64
	sent    atomic.Int64 // bytes since the last measurement
	first   sync.Once
	start   string // the first bytes
	greeted func()
	// notAllowed: sshd sent its refusal (drop_connection) in place of its version.
	notAllowed atomic.Bool
}

const notAllowedText = "Not allowed at this time"

func (c *watchedConn) touch() { c.last.Store(time.Now().UnixNano()) }

func (c *watchedConn) silence() time.Duration { return time.Since(time.Unix(0, c.last.Load())) }

func (c *watchedConn) Write(p []byte) (int, error) {
	c.sent.Add(int64(len(p)))
	return c.Conn.Write(p)
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if missing := len(notAllowedText) - len(c.start); missing > 0 {
		c.start += string(p[:min(n, missing)])
		c.notAllowed.Store(c.start == notAllowedText)
	}
	if n > 0 {
		c.touch()
		c.first.Do(c.greeted)
	}
	return n, err
}
