package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"sync/atomic"
	"time"
)

// SSH is a Host over one multiplexed connection, which it reopens when lost. It is safe
// for concurrent use.
type SSH struct {
	cfg Config
	// Tests override these.
	stepsDir, lockDir, journalDir string
	lockExpiry                    time.Duration

	fence atomic.Pointer[fence] // guards changes; nil until the epoch is raised
	reads atomic.Int64          // files read so far

	mu      sync.Mutex
	cur     *link
	dialing chan struct{} // closed when the dial under way has ended
	closed  bool
	facts   Facts
}

var _ Host = (*SSH)(nil)

// link is one connection with its sessions, shells and SFTP client.
type link struct {
	*Conn
	sessions *limiter
	noShells atomic.Bool // every query gets its own session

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

// Dial connects, verifies the host key and checks root access. It returns *HostKeyError,
// *AuthError, *UnreachableError, *SudoError or a configuration error.
func Dial(ctx context.Context, cfg Config) (*SSH, error) {
	h := &SSH{cfg: cfg.withDefaults(), stepsDir: defaultStepsDir, lockDir: LockDir, journalDir: JournalDir, lockExpiry: LockExpiry}
	l, err := h.link(ctx)
	if err != nil {
		return nil, err
	}
	if h.facts, err = h.probe(ctx, l); err != nil {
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
	h.mu.Unlock()
	if l != nil {
		l.shut(errClosed)
	}
	return nil
}

// link returns the live connection. Concurrent callers share one dial.
func (h *SSH) link(ctx context.Context) (*link, error) {
	for {
		h.mu.Lock()
		if h.closed {
			h.mu.Unlock()
			return nil, fmt.Errorf("%s: %w", h.cfg.Name, errClosed)
		}
		if h.cur != nil && !h.cur.dead() {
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
				return nil, &UnreachableError{Host: h.cfg.Name, Address: h.cfg.Address, Err: ctx.Err()}
			}
		}
		ended := make(chan struct{})
		h.dialing = ended
		h.mu.Unlock()
		return h.dial(ctx, ended)
	}
}

func (h *SSH) dial(ctx context.Context, ended chan struct{}) (*link, error) {
	var l *link
	conn, err := open(ctx, h.cfg)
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
			l.shut(errClosed)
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
	var run *RunError
	var fenced *FencedError
	if errors.As(err, &run) || errors.As(err, &fenced) || errors.Is(err, ErrConnectionLost) || errors.Is(err, fs.ErrNotExist) {
		return false
	}
	var sudo *SudoError
	if errors.As(err, &sudo) {
		return l.dead()
	}
	return l.lostWith(err)
}
