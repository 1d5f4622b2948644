package sshhost

import (
	"context"
	"errors"
	"time"

	"github.com/ha-install/ha-install/templates/timing"
)

// convoy is the quick queries that are on their way through one shell. None waits for another's
// answer before it is sent, so together they cost one round trip. sshd permits too few sessions to
// give each its own shell.
type convoy struct {
	toSend, toReceive chan *member // closed when the convoy takes no more members
	members           int          // guarded by link.convoyMu
}

type member struct {
	line  string
	marks marks
	reply chan answer     // closed without an answer if the query must be asked alone
	gone  <-chan struct{} // its caller no longer waits
}

const (
	convoySize = 256
	// convoyPatience is how long one query may hold up the others.
	convoyPatience = 500 * time.Millisecond
)

var errDisbanded = errors.New("the shell has answers that nobody reads")

// askInConvoy reports false if the caller must ask alone. The query may then run twice.
func (h *SSH) askInConvoy(ctx context.Context, l *link, line string) (a answer, answered bool) {
	m := &member{line: line, marks: newMarks(), reply: make(chan answer, 1), gone: ctx.Done()}
	if ctx.Err() != nil || !h.join(ctx, l, m) {
		return a, false
	}
	select {
	case a, answered = <-m.reply:
	case <-ctx.Done():
	}
	return a, answered
}

func (h *SSH) join(ctx context.Context, l *link, m *member) bool {
	l.convoyMu.Lock()
	defer l.convoyMu.Unlock()
	if l.convoy == nil {
		l.convoy = &convoy{toSend: make(chan *member, convoySize), toReceive: make(chan *member, convoySize)}
		go h.drive(context.WithoutCancel(ctx), l, l.convoy)
	}
	c := l.convoy
	if c.members == convoySize || len(c.toSend) == convoySize {
		return false
	}
	c.members++
	c.toSend <- m
	c.toReceive <- m
	return true
}

// drive borrows a shell until the convoy is empty, or one of its queries is slow or fails.
func (h *SSH) drive(ctx context.Context, l *link, c *convoy) {
	starting, cancel := timing.WithTimeout(ctx, shellStartTimeout, timing.ReadTrips)
	defer cancel()
	shell, err := l.sessions.shell(starting, func() (*rootShell, error) { return h.openShell(starting, l) })
	if err != nil {
		l.disband(c)
		return
	}
	go func() {
		for m := range c.toSend {
			shell.send(m.line, m.marks)
		}
	}()
	for m := range c.toReceive {
		if err = l.deliver(ctx, c, shell, m); err != nil {
			break
		}
	}
	l.sessions.giveBack(shell, err)
}

// deliver gives the first member its answer. After an error, the convoy is disbanded.
func (l *link) deliver(ctx context.Context, c *convoy, shell *rootShell, m *member) error {
	received := make(chan error, 1)
	go func() {
		defer close(m.reply)
		a, err := shell.receive(ctx, m.marks)
		if err == nil {
			m.reply <- a
		}
		received <- err
	}()
	slow := time.NewTimer(timing.LinkOf(ctx).Allow(convoyPatience, timing.CallTrips))
	defer slow.Stop()
	select {
	case err := <-received:
		if err != nil {
			l.disband(c)
		} else {
			l.leave(c)
		}
		return err
	case <-slow.C:
	}
	l.disband(c)
	select {
	case <-received: //nolint:errcheck // only the end of the wait counts
	case <-m.gone:
	}
	return errDisbanded
}

// leave closes the convoy behind its last member.
func (l *link) leave(c *convoy) {
	l.convoyMu.Lock()
	defer l.convoyMu.Unlock()
	if c.members--; c.members == 0 {
		l.closeConvoy()
	}
}

// disband tells the waiting members to ask alone.
func (l *link) disband(c *convoy) {
	l.convoyMu.Lock()
	l.closeConvoy()
	l.convoyMu.Unlock()
	for m := range c.toReceive {
		close(m.reply)
	}
}

func (l *link) closeConvoy() {
	close(l.convoy.toSend)
	close(l.convoy.toReceive)
	l.convoy = nil
}
