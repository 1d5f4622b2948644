package sshhost

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/templates/timing"
)

// maxSessions stays below the ten that sshd permits on one connection (its
// MaxSessions); tunnels do not count there.
const maxSessions = 8

// minSessions is the minimum that we need: one each for the lock, SFTP and a command.
const minSessions = 3

var errTooFewSessions = fmt.Errorf("sshd permits too few sessions on one connection: MaxSessions must be %d or more", minSessions)

// limiter bounds the sessions of a connection, and learns the server's limit from its
// refusals. It also pools the shells that queries reuse.
type limiter struct {
	mu        sync.Mutex
	limit     int
	used      int
	kept      int           // used slots that last as long as the connection
	shells    int           // used slots that run a shell
	idle      []*rootShell  // shells waiting for a query
	opening   bool          // a shell is being opened
	loginTime time.Duration // how long the last shell's login took
	moved     time.Time     // when a shell last became ready for a query
	freed     chan struct{} // closed and replaced when a slot or a shell becomes free
}

func newLimiter(n int) *limiter { return &limiter{limit: n, freed: make(chan struct{})} }

// acquire takes a slot, and closes an idle shell if none is free.
func (l *limiter) acquire(ctx context.Context) error {
	for {
		l.mu.Lock()
		var freed <-chan struct{} = l.freed
		full := l.used >= l.limit
		if !full {
			l.used++
		} else if shell := l.takeIdle(); shell != nil {
			l.shells--
			freed = shell.end()
		}
		l.mu.Unlock()
		if !full {
			return nil
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// newShell is the result of opening a shell.
type newShell struct {
	shell *rootShell
	err   error
}

// shell takes an idle shell. If all are busy, it waits as long as a login takes, because a
// login costs more than many queries. Then it opens another shell, one at a time, and
// takes whichever is free first. Nearby, that wait begins anew with every answer: a queue that
// moves is held up by the host's processor, which another login would only burden.
func (l *limiter) shell(ctx context.Context, open func() (*rootShell, error)) (*rootShell, error) {
	joined, far := time.Now(), timing.LinkOf(ctx).Far()
	var ours chan newShell // nil until it was our turn to open one
	defer func() {
		if ours != nil {
			go func() { // pool the new shell if we return before it is ready
				if n := <-ours; n.shell != nil {
					l.putIdle(n.shell)
				}
			}()
		}
	}()
	for {
		select {
		case n := <-ours:
			ours = nil
			return n.shell, n.err
		default:
		}
		l.mu.Lock()
		shell := l.takeIdle()
		if !far && l.moved.After(joined) {
			joined = l.moved
		}
		left := l.loginTime - time.Since(joined)
		var stuck <-chan time.Time
		switch {
		case shell != nil, l.opening, l.used >= l.limit:
		case l.shells > 0 && left > 0:
			stuck = time.After(left)
		default:
			l.opening, ours = true, make(chan newShell, 1)
			go l.open(open, ours)
		}
		freed := l.freed
		l.mu.Unlock()
		if shell != nil {
			return shell, nil
		}
		select {
		case <-freed:
		case <-stuck:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// open delivers a new shell to its requester before the next one may be opened.
func (l *limiter) open(open func() (*rootShell, error), to chan<- newShell) {
	shell, err := open()
	to <- newShell{shell, err}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.opening = false
	if err == nil {
		l.shells++
		l.loginTime, l.moved = shell.login, time.Now()
	}
	l.wake()
}

// abandoned stops counting a shell that no longer answers.
func (l *limiter) abandoned() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shells--
	l.wake()
}

// takeIdle removes and returns an idle shell, or nil.
func (l *limiter) takeIdle() *rootShell {
	last := len(l.idle) - 1
	if last < 0 {
		return nil
	}
	shell := l.idle[last]
	l.idle = l.idle[:last]
	return shell
}

// idleShells is the limit of idle shells per connection.
const idleShells = 3

// putIdle returns a shell to the pool, or closes it if the pool is full.
func (l *limiter) putIdle(shell *rootShell) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.moved = time.Now()
	if len(l.idle) >= idleShells {
		l.shells--
		shell.end()
		return
	}
	l.idle = append(l.idle, shell)
	l.wake()
}

// keep marks a slot as long-lived until the returned function is called.
func (l *limiter) keep() func() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.kept++
	l.limit = max(l.limit, l.kept+1) // the learned limit may be too low; leave a slot for commands
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.kept--
	}
}

func (l *limiter) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.free()
}

func (l *limiter) free() {
	l.used--
	l.wake()
}

func (l *limiter) wake() {
	close(l.freed)
	l.freed = make(chan struct{})
}

// refused releases a slot that the server refused. It closes an idle shell if there is
// one, or else lowers the limit to what the server granted. It returns false if the caller
// must wait for the server rather than for one of our sessions.
func (l *limiter) refused() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.free()
	if shell := l.takeIdle(); shell != nil {
		l.shells--
		shell.end()
		return false
	}
	if l.used <= l.kept || l.used < minSessions {
		return false
	}
	l.limit = min(l.limit, l.used)
	return true
}

// A loaded server frees a slot only some time after its session has ended, so we retry refusals.
const (
	reapPause = 50 * time.Millisecond
	reapTries = 100
)

// newSession opens a session, within the limit; release must be called when it is over.
func (l *link) newSession(ctx context.Context) (s *ssh.Session, release func(), err error) {
	for try := 0; ; try++ {
		if err := l.sessions.acquire(ctx); err != nil {
			return nil, nil, err
		}
		s, err := l.openSession(ctx)
		if err == nil {
			return s, sync.OnceFunc(func() { s.Close(); l.sessions.release() }), nil
		}
		if !errors.As(err, new(*ssh.OpenChannelError)) {
			l.sessions.release()
			return nil, nil, err
		}
		if l.sessions.refused() {
			continue
		}
		if try >= reapTries || !phase.Pause(ctx, reapPause) {
			return nil, nil, errors.Join(errTooFewSessions, err)
		}
	}
}

// openSession does not outlast ctx, although the library's call may.
func (l *link) openSession(ctx context.Context) (*ssh.Session, error) {
	type opened struct {
		s   *ssh.Session
		err error
	}
	ch := make(chan opened, 1)
	go func() {
		s, err := l.Client.NewSession()
		ch <- opened{s, err}
	}()
	select {
	case o := <-ch:
		return o.s, o.err
	case <-ctx.Done():
		go func() {
			if o := <-ch; o.s != nil {
				o.s.Close()
			}
		}()
		return nil, ctx.Err()
	case <-l.Done():
		return nil, fmt.Errorf("%w: %w", io.EOF, l.Cause())
	}
}
