package sshhost

import (
	"bufio"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

var (
	//go:embed scripts/hold.sh
	holdScript string
	//go:embed scripts/holder.sh
	holderScript string
	//go:embed scripts/fence.sh
	fenceScript string
)

const (
	// relockPause is the pause between attempts to reopen a lost session.
	relockPause = time.Second
	// lockTimeout bounds opening a session and reading its first reply.
	lockTimeout = 20 * time.Second
)

// heldLock is a Lock over SSH. A script on the host holds the lock while it receives our heartbeats.
type heldLock struct {
	h     *SSH
	who   host.Holder
	hooks host.LockHooks
	stop  context.CancelFunc
	ended chan struct{} // closed when the last session is over

	mu       sync.Mutex
	epoch    string // the host's when we took the lock
	raised   string // set by Raise; "" until then
	lastAck  time.Time
	fenced   bool
	notes    []note        // not acknowledged yet
	sent     int           // notes sent in the current session
	wake     chan struct{} // signals new notes
	requests chan string   // requests to send
	answers  chan string   // their replies; "lost" if the session ended first
}

type note struct {
	n    int
	line string
	sync bool
}

// Lock implements Locker.
func (h *SSH) Lock(ctx context.Context, who host.Holder, hooks host.LockHooks) (host.Lock, error) {
	if !stepID.MatchString(who.Operation) {
		return nil, fmt.Errorf("%s: operation %q: an ID may contain only a-z, 0-9 and '-'", h.cfg.Name, who.Operation)
	}
	d := &heldLock{h: h, who: who, hooks: hooks, ended: make(chan struct{}), wake: make(chan struct{}, 1), requests: make(chan string, 1), answers: make(chan string, 1)}
	s, epoch, err := d.take(ctx)
	if err != nil {
		return nil, err
	}
	d.epoch = epoch
	// The lock outlives an interrupt, because the rollback must run under it.
	staying, stop := context.WithCancel(context.WithoutCancel(ctx))
	d.stop = stop
	go d.maintain(staying, s)
	return d, nil
}

// take opens a session and acquires the lock. It also returns the host's epoch.
func (d *heldLock) take(ctx context.Context) (*holdSession, string, error) {
	ctx, cancel := timing.WithTimeout(ctx, lockTimeout, timing.SurveyTrips)
	defer cancel()
	name := d.h.cfg.Name
	text, err := json.Marshal(d.who)
	if err != nil {
		return nil, "", err
	}
	var s *holdSession
	err = d.h.idempotent(ctx, func(l *link) (err error) {
		s, err = d.h.openHold(ctx, l)
		return err
	})
	if err != nil {
		return nil, "", d.h.named([]string{"take the lock"}, err)
	}
	asked := time.Now()
	var answer string
	if err = s.send("take " + d.who.Operation + " " + string(text)); err == nil {
		answer, err = s.receive(ctx)
	}
	word, rest, _ := strings.Cut(answer, " ")
	switch {
	case err != nil:
	case word == "held":
		d.mu.Lock()
		d.lastAck = asked
		d.mu.Unlock()
		return s, rest, nil
	case word == "busy":
		err = parseBusy(name, rest)
	default:
		err = fmt.Errorf("%s: lock: cannot understand the answer %.80q", name, answer)
	}
	s.end()
	if !errors.As(err, new(*host.BusyError)) {
		err = d.h.named([]string{"take the lock"}, err)
	}
	return nil, "", err
}

// parseBusy reads "SECONDS HOLDER".
func parseBusy(name, text string) *host.BusyError {
	seconds, who, _ := strings.Cut(text, " ")
	n, _ := strconv.Atoi(seconds) // 0 will do
	return &host.BusyError{Host: name, Holder: parseHolder(who), Age: time.Duration(n) * time.Second}
}

// Holder implements Locker.
func (h *SSH) Holder(ctx context.Context) (*host.BusyError, error) {
	out, err := h.Query(ctx, h.holderQuery()...)
	if err != nil || len(out) == 0 {
		return nil, err
	}
	return parseBusy(h.cfg.Name, string(out)), nil
}

func (h *SSH) holderQuery() []string { return script(holderScript, "ha-install-holder", h.lockDir) }

// maintain keeps the lock, and reopens the session whenever it is lost.
func (d *heldLock) maintain(ctx context.Context, s *holdSession) {
	defer close(d.ended)
	for {
		if s != nil {
			d.serve(ctx, s)
			s.close(ctx)
			d.answer("lost")
		}
		if ctx.Err() != nil {
			return
		}
		next, epoch, err := d.take(ctx)
		busy, ok := errors.AsType[*host.BusyError](err)
		if ok {
			epoch = d.hostEpoch(ctx)
		}
		switch {
		case (err == nil || busy != nil) && epoch != d.ownEpoch():
			if next != nil {
				next.end()
			}
			d.lose(ctx)
			return
		case err != nil: // unreachable, or held by an operation that may still release it
			s = nil
			if !phase.Pause(ctx, relockPause) {
				return
			}
		default:
			s = next
		}
	}
}

// hostEpoch reads the host's epoch, which another holder may have raised. It returns our own
// epoch if the read fails.
func (d *heldLock) hostEpoch(ctx context.Context) string {
	epoch, err := d.h.ReadFile(ctx, d.h.lockDir+"/epoch")
	if err != nil {
		return d.ownEpoch()
	}
	return strings.TrimSpace(string(epoch))
}

// ownEpoch is the epoch that the host has unless another operation took over.
func (d *heldLock) ownEpoch() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.raised != "" {
		return d.raised
	}
	return d.epoch
}

// lose records that another operation has raised the epoch.
func (d *heldLock) lose(ctx context.Context) {
	by, err := d.h.ReadFile(ctx, d.h.lockDir+"/by")
	if err != nil {
		by = nil // fenced by an unknown holder
	}
	d.markFenced(&host.FencedError{Host: d.h.cfg.Name, By: parseHolder(string(by))})
}

func (d *heldLock) markFenced(e *host.FencedError) {
	d.mu.Lock()
	again := d.fenced
	d.fenced = true
	d.mu.Unlock()
	if !again && d.hooks.Fenced != nil {
		d.hooks.Fenced(e)
	}
}

// serve sends heartbeats, notes and requests over one session until it ends.
func (d *heldLock) serve(ctx context.Context, s *holdSession) {
	d.mu.Lock()
	d.sent = 0
	d.mu.Unlock()
	beats := time.NewTicker(d.h.lockExpiry / beatsToExpiry)
	defer beats.Stop()
	asked := map[string]time.Time{}
	lines := s.sender()
	defer close(lines)
	for n := 1; ; {
		for _, line := range d.unsent() {
			lines <- line
		}
		select {
		case <-ctx.Done():
			return
		case <-d.wake:
		case order := <-d.requests:
			lines <- order
		case now := <-beats.C:
			if len(asked) < maxPendingBeats {
				beat := "beat " + strconv.Itoa(n)
				asked[beat] = now
				lines <- beat
				n++
			}
		case line, ok := <-s.lines:
			if !ok {
				return
			}
			d.handleReply(line, asked)
		}
	}
}

// maxPendingBeats is the limit of unanswered heartbeats.
const maxPendingBeats = 10

// handleReply handles one reply of the script.
func (d *heldLock) handleReply(line string, asked map[string]time.Time) {
	word, rest, _ := strings.Cut(line, " ")
	switch word {
	case "beat":
		at, ok := asked[line]
		delete(asked, line)
		d.mu.Lock()
		if ok && at.After(d.lastAck) {
			d.lastAck = at
		}
		d.mu.Unlock()
	case "noted":
		n, err := strconv.Atoi(rest)
		if err == nil {
			d.noted(n)
		}
	case "raised", "working":
		d.answer(line)
	}
}

func (d *heldLock) answer(line string) {
	select {
	case d.answers <- line:
	default: // nobody waits any more
	}
}

// noted drops the acknowledged notes. Acknowledgements arrive in order.
func (d *heldLock) noted(n int) {
	d.mu.Lock()
	for len(d.notes) > 0 && d.notes[0].n <= n {
		d.notes = d.notes[1:]
		d.sent = max(0, d.sent-1)
	}
	d.mu.Unlock()
	if d.hooks.Noted != nil {
		d.hooks.Noted(n)
	}
}

// unsent returns the notes not yet sent in this session, and marks them sent.
func (d *heldLock) unsent() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	var lines []string
	for _, n := range d.notes[d.sent:] {
		how := "-"
		if n.sync {
			how = "sync"
		}
		lines = append(lines, fmt.Sprintf("note %d %s %s", n.n, how, n.line))
	}
	d.sent = len(d.notes)
	return lines
}

// holdSession is one run of the script.
type holdSession struct {
	in    io.WriteCloser
	lines chan string // its output; closed when it exits
	end   func()
}

// openHold starts the script on one connection.
func (h *SSH) openHold(ctx context.Context, l *link) (*holdSession, error) {
	argv := script(holdScript, "ha-install-hold", h.lockDir, h.journalDir,
		strconv.Itoa(int(h.lockExpiry/time.Second)), strconv.Itoa(int(raiseTimeout/time.Second)), fenceText())
	argv[0] = "bash" // read -t
	line, err := h.commandLine(argv, nil)
	if err != nil {
		return nil, err
	}
	if h.local != nil {
		return holdLocally(ctx, line)
	}
	s, release, err := l.newSession(ctx)
	if err != nil {
		return nil, err
	}
	in, err := s.StdinPipe()
	if err == nil {
		var out io.Reader
		if out, err = s.StdoutPipe(); err == nil {
			if err = h.start(s, in, line); err == nil {
				unkept := l.sessions.keep()
				hs := &holdSession{in: in, lines: make(chan string), end: sync.OnceFunc(func() { unkept(); release() })}
				go hs.listen(out, l.Done())
				return hs, nil
			}
		}
	}
	release()
	return nil, err
}

// fenceText is the script without its comments.
func fenceText() string { return script(fenceScript, "")[2] }

// listen forwards the script's output until the script or the connection ends.
func (s *holdSession) listen(out io.Reader, gone <-chan struct{}) {
	defer close(s.lines)
	scan := bufio.NewScanner(out)
	for scan.Scan() {
		select {
		case s.lines <- scan.Text():
		case <-gone:
			return
		}
	}
}

func (s *holdSession) send(line string) error {
	_, err := io.WriteString(s.in, line+"\n")
	return err
}

// sender returns a queue of lines to write, so that a host that stops reading does not
// block the caller.
func (s *holdSession) sender() chan<- string {
	lines := make(chan string, 1024)
	go func() {
		for line := range lines {
			if err := s.send(line); err != nil {
				break
			}
		}
		s.in.Close()
		for range lines { // drain the queue
		}
	}()
	return lines
}

// exitGrace is how long a script may take to exit after its input is closed.
const exitGrace = 2 * time.Second

// close ends the session. After Release it waits for the script to exit, so that the next
// operation finds the host unlocked. The script's input is already closed.
func (s *holdSession) close(ctx context.Context) {
	defer s.end()
	if ctx.Err() == nil {
		return
	}
	late := time.NewTimer(timing.LinkOf(ctx).Allow(exitGrace, timing.CallTrips))
	defer late.Stop()
	for {
		select {
		case _, more := <-s.lines:
			if !more {
				return
			}
		case <-late.C:
			return
		}
	}
}

func (s *holdSession) receive(ctx context.Context) (string, error) {
	select {
	case line, ok := <-s.lines:
		if !ok {
			return "", errors.New("the script that holds the lock ended at once")
		}
		return line, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

const (
	// beatsToExpiry is the number of heartbeat intervals in LockExpiry. Fresh keeps the last
	// one as a margin for latency and late timers.
	beatsToExpiry = 5
	// raiseTimeout is how long Raise waits for commands of an earlier holder.
	raiseTimeout = time.Minute
)
