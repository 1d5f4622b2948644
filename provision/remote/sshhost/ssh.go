package sshhost

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sftpio"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
)

// SSH is a Host over one multiplexed connection, which it reopens when lost. It is safe
// for concurrent use.
type SSH struct {
	cfg          sshconn.Config
	asksPassword bool  // sudo does; set by Dial
	local        *link // stands in for the connection to this machine itself; see Local
	// Tests override these.
	stepsDir, lockDir, journalDir, sumsDir string
	lockExpiry                             time.Duration

	fence atomic.Pointer[fence] // guards changes; nil until the epoch is raised
	reads atomic.Int64          // files read so far

	mu      sync.Mutex
	cur     *link
	dialing chan struct{} // closed when the dial under way has ended
	closed  bool
	redial  context.CancelFunc // ends the latest dial that may outlast its caller
	facts   Facts
}

var _ host.Host = (*SSH)(nil)

// link is one connection with its sessions, shells and SFTP client.
type link struct {
	*sshconn.Conn
	sessions *limiter
	noShells atomic.Bool // every query gets its own session

	convoyMu sync.Mutex
	convoy   *convoy // that quick queries may join

	sftpMu sync.Mutex
	sftp   *sftpSession
}

// Facts are what Dial learns about a host.
type Facts struct {
	BootID     string // changes with every boot, also in a container
	Kernel     string // "6.1.0-18-amd64"
	Arch       string // as uname says: "x86_64"
	SFTPServer string // path of sshd's sftp-server; "" when there is none
}

var errClosed = errors.New("the host is closed")

func newSSH(cfg sshconn.Config) *SSH {
	return &SSH{cfg: cfg, stepsDir: host.StepsDir, lockDir: host.LockDir, journalDir: host.JournalDir, sumsDir: host.SumsDir, lockExpiry: host.LockExpiry}
}

// Dial connects, verifies the host key and checks root access. It returns *HostKeyError,
// *AuthError, *UnreachableError, *SudoError or a configuration error.
func Dial(ctx context.Context, cfg sshconn.Config) (*SSH, error) {
	h := newSSH(cfg.WithDefaults())
	l, err := h.link(ctx)
	if err != nil {
		return nil, err
	}
	if h.facts, err = h.probeWithPassword(ctx, l); err != nil {
		h.Close()
		return nil, err
	}
	return h, nil
}

// Name is the host's name in the inventory.
func (h *SSH) Name() string { return h.cfg.Name }

// Facts are what the first connection found.
func (h *SSH) Facts() Facts { return h.facts }

// Close closes the connection and its sessions. Steps keep running.
func (h *SSH) Close() error {
	h.mu.Lock()
	h.closed = true
	l := h.cur
	h.cur = nil
	if h.redial != nil {
		h.redial()
	}
	h.mu.Unlock()
	if l != nil {
		l.Shut(errClosed)
	}
	return nil
}

// link returns the live connection. Concurrent callers share one dial.
func (h *SSH) link(ctx context.Context) (*link, error) {
	if h.local != nil {
		return h.local, nil
	}
	for {
		h.mu.Lock()
		if h.closed {
			h.mu.Unlock()
			return nil, fmt.Errorf("%s: %w", h.cfg.Name, errClosed)
		}
		if h.cur != nil && !h.cur.Dead() {
			l := h.cur
			h.mu.Unlock()
			return l, nil
		}
		if under := h.dialing; under != nil {
			h.mu.Unlock()
			select {
			case <-under:
				continue
			case <-ctx.Done():
				return nil, &host.UnreachableError{Host: h.cfg.Name, Address: h.cfg.Address, Err: ctx.Err()}
			}
		}
		ended := make(chan struct{})
		h.dialing = ended
		again := h.cur != nil
		h.mu.Unlock()
		if again {
			return h.dialAgain(ctx, ended)
		}
		return h.dial(ctx, ended)
	}
}

func (h *SSH) dial(ctx context.Context, ended chan struct{}) (*link, error) {
	var l *link
	conn, err := sshconn.Open(ctx, h.cfg)
	if err == nil {
		l = &link{Conn: conn, sessions: newLimiter(maxSessions)}
	}
	h.mu.Lock()
	h.dialing = nil
	close(ended)
	if err == nil && h.closed {
		err = fmt.Errorf("%s: %w", h.cfg.Name, errClosed)
	}
	if err == nil {
		h.cur = l
	}
	h.mu.Unlock()
	if err != nil {
		if l != nil {
			l.Shut(errClosed)
		}
		return nil, err
	}
	return l, nil
}

// reconnects is how many connections one call may try.
const reconnects = 3

// idempotent runs op, and retries on a new connection if the old one was lost. It does not
// retry a failed dial: that costs a timeout, and the caller may have other ways to probe
// the host.
func (h *SSH) idempotent(ctx context.Context, op func(*link) error) error {
	var err error
	for range reconnects {
		var l *link
		if l, err = h.link(ctx); err != nil {
			return err
		}
		if err = op(l); err == nil || ctx.Err() != nil || !lost(l, err) {
			return err
		}
	}
	return err
}

// lost reports whether a lost connection caused err, so that a retry can help.
func lost(l *link, err error) bool {
	var run *host.RunError
	var fenced *host.FencedError
	if errors.As(err, &run) || errors.As(err, &fenced) || errors.Is(err, host.ErrConnectionLost) || errors.Is(err, fs.ErrNotExist) {
		return false
	}
	if errors.As(err, new(*host.SudoError)) {
		return l.Dead()
	}
	return l.LostWith(err)
}

// SFTP implements Files for this host.
func (h *SSH) SFTP(ctx context.Context) (*sftpio.FileServer, error) {
	l, err := h.link(ctx)
	if err != nil {
		return nil, err
	}
	c, err := h.sftpClient(ctx, l)
	if err != nil {
		return nil, err
	}
	return c.FileServer, nil
}

// traced counts the bytes of x and returns a function that reports the trace.
func (h *SSH) traced(ctx context.Context, x *execution, out *[]byte, err *error) func() {
	report := host.Tracer(ctx)
	if report == nil {
		return func() {}
	}
	t := host.Trace{Host: h.cfg.Name, Argv: x.argv, Began: time.Now()}
	var fed, read atomic.Int64
	if x.stdin != nil {
		x.stdin = &countingReader{x.stdin, &fed}
	}
	if x.stdout != nil {
		x.stdout = &countingWriter{x.stdout, &read}
	}
	return func() {
		t.Took, t.In, t.Out = time.Since(t.Began), fed.Load(), read.Load()+int64(len(*out))
		if run, ok := errors.AsType[*host.RunError](*err); ok {
			t.Code = run.Code
		} else if *err != nil {
			t.Code, t.Err = -1, *err
		}
		report(t)
	}
}

// tracedPut traces an upload.
func (h *SSH) tracedPut(ctx context.Context, f host.File, began time.Time, err error) {
	if report := host.Tracer(ctx); report != nil {
		t := host.Trace{Host: h.cfg.Name, Argv: []string{"upload", f.Path}, Began: began, Took: time.Since(began), In: f.Size}
		if err != nil {
			t.Code, t.Err = -1, err
		}
		report(t)
	}
}

// tracedGet traces a file read.
func (h *SSH) tracedGet(ctx context.Context, name string, began time.Time, size int64, err error) {
	if report := host.Tracer(ctx); report != nil {
		t := host.Trace{Host: h.cfg.Name, Argv: []string{"read", name}, Began: began, Took: time.Since(began), Out: size}
		if err != nil {
			t.Code, t.Err = -1, err
		}
		report(t)
	}
}
