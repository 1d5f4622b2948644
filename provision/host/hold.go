package host

import (
	"bufio"
	"context"
	_ "embed" // for the scripts
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"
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
	// retake is the pause between attempts to reopen a lost session.
	retake = time.Second
	// relock bounds opening a session and reading its first reply.
	relock = 20 * time.Second
)

// hold is a Lock over SSH. A script on the host holds the lock while it receives our heartbeats.
type hold struct {
	h     *SSH
	who   Holder
	hooks LockHooks
	stop  context.CancelFunc
	ended chan struct{} // closed when the last session is over

	mu      sync.Mutex
	epoch   string // the host's when we took the lock
	raised  string // set by Raise; "" until then
	heard   time.Time
	fenced  bool
	notes   []note        // not acknowledged yet
	sent    int           // notes sent in the current session
	wake    chan struct{} // signals new notes
	orders  chan string   // requests to send
	answers chan string   // their replies; "lost" if the session ended first
}

type note struct {
	n    int
	line string
	sync bool
}

// Lock implements Locker.
func (h *SSH) Lock(ctx context.Context, who Holder, hooks LockHooks) (Lock, error) {
	if !stepID.MatchString(who.Operation) {
		return nil, fmt.Errorf("%s: operation %q: an ID may contain only a-z, 0-9 and '-'", h.cfg.Name, who.Operation)
	}
	d := &hold{h: h, who: who, hooks: hooks, ended: make(chan struct{}), wake: make(chan struct{}, 1), orders: make(chan string, 1), answers: make(chan string, 1)}
	s, epoch, err := d.take(ctx)
	if err != nil {
		return nil, err
	}
	d.epoch = epoch
	// The lock outlives an interrupt, because the rollback must run under it.
	staying, stop := context.WithCancel(context.WithoutCancel(ctx))
	d.stop = stop
	go d.stay(staying, s)
	return d, nil
}

// take opens a session and acquires the lock. It also returns the host's epoch.
func (d *hold) take(ctx context.Context) (*holdSession, string, error) {
	ctx, cancel := context.WithTimeout(ctx, relock)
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
	if err = s.say("take " + d.who.Operation + " " + string(text)); err == nil {
		answer, err = s.hear(ctx)
	}
	word, rest, _ := strings.Cut(answer, " ")
	switch {
	case err != nil:
	case word == "held":
		d.mu.Lock()
		d.heard = asked
		d.mu.Unlock()
		return s, rest, nil
	case word == "busy":
		err = parseBusy(name, rest)
	default:
		err = fmt.Errorf("%s: lock: cannot understand the answer %.80q", name, answer)
	}
	s.end()
	var busy *BusyError
	if !errors.As(err, &busy) {
		err = d.h.named([]string{"take the lock"}, err)
	}
	return nil, "", err
}

// parseBusy reads "SECONDS HOLDER".
func parseBusy(name, text string) *BusyError {
	seconds, who, _ := strings.Cut(text, " ")
	n, _ := strconv.Atoi(seconds) // 0 will do
	return &BusyError{Host: name, Holder: parseHolder(who), Age: time.Duration(n) * time.Second}
}

// Holder implements Locker.
func (h *SSH) Holder(ctx context.Context) (*BusyError, error) {
	out, err := h.Query(ctx, script(holderScript, "ha-install-holder", h.lockDir)...)
	if err != nil || len(out) == 0 {
		return nil, err
	}
	return parseBusy(h.cfg.Name, string(out)), nil
}

func parseHolder(text string) Holder {
	var who Holder
	_ = json.Unmarshal([]byte(strings.TrimSpace(text)), &who) // truncated JSON gives an unknown holder
	return who
}

// stay keeps the lock, and reopens the session whenever it is lost.
func (d *hold) stay(ctx context.Context, s *holdSession) {
	defer close(d.ended)
	for {
		if s != nil {
			d.attend(ctx, s)
			s.close(ctx)
			d.answer("lost")
		}
		if ctx.Err() != nil {
			return
		}
		next, epoch, err := d.take(ctx)
		var busy *BusyError
		if errors.As(err, &busy) {
			epoch = d.now(ctx)
		}
		switch {
		case (err == nil || busy != nil) && epoch != d.current():
			if next != nil {
				next.end()
			}
			d.lose(ctx)
			return
		case err != nil: // unreachable, or held by an operation that may still release it
			s = nil
			if !wait(ctx, retake) {
				return
			}
		default:
			s = next
		}
	}
}

// now reads the host's epoch, which another holder may have raised. It returns our own
// epoch if the read fails.
func (d *hold) now(ctx context.Context) string {
	epoch, err := d.h.ReadFile(ctx, d.h.lockDir+"/epoch")
	if err != nil {
		return d.current()
	}
	return strings.TrimSpace(string(epoch))
}

// current is the epoch that the host has unless another operation took over.
func (d *hold) current() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.raised != "" {
		return d.raised
	}
	return d.epoch
}

// lose records that another operation has raised the epoch.
func (d *hold) lose(ctx context.Context) {
	by, err := d.h.ReadFile(ctx, d.h.lockDir+"/by")
	if err != nil {
		by = nil // fenced by an unknown holder
	}
	d.markFenced(&FencedError{Host: d.h.cfg.Name, By: parseHolder(string(by))})
}

func (d *hold) markFenced(e *FencedError) {
	d.mu.Lock()
	again := d.fenced
	d.fenced = true
	d.mu.Unlock()
	if !again && d.hooks.Fenced != nil {
		d.hooks.Fenced(e)
	}
}

// attend sends heartbeats, notes and requests over one session until it ends.
func (d *hold) attend(ctx context.Context, s *holdSession) {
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
		case order := <-d.orders:
			lines <- order
		case now := <-beats.C:
			if len(asked) < silentBeats {
				beat := "beat " + strconv.Itoa(n)
				asked[beat] = now
				lines <- beat
				n++
			}
		case line, ok := <-s.lines:
			if !ok {
				return
			}
			d.heed(line, asked)
		}
	}
}

// silentBeats is the limit of unanswered heartbeats.
const silentBeats = 10

// heed handles one reply of the script.
func (d *hold) heed(line string, asked map[string]time.Time) {
	word, rest, _ := strings.Cut(line, " ")
	switch word {
	case "beat":
		at, ok := asked[line]
		delete(asked, line)
		d.mu.Lock()
		if ok && at.After(d.heard) {
			d.heard = at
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

func (d *hold) answer(line string) {
	select {
	case d.answers <- line:
	default: // nobody waits any more
	}
}

// noted drops the acknowledged notes. Acknowledgements arrive in order.
func (d *hold) noted(n int) {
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
func (d *hold) unsent() []string {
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
		strconv.Itoa(int(h.lockExpiry/time.Second)), strconv.Itoa(int(workPatience/time.Second)), fenceText())
	argv[0] = "bash" // read -t
	line, err := h.commandLine(argv, nil)
	if err != nil {
		return nil, err
	}
	s, release, err := l.newSession(ctx)
	if err != nil {
		return nil, err
	}
	in, err := s.StdinPipe()
	if err == nil {
		var out io.Reader
		if out, err = s.StdoutPipe(); err == nil {
			if err = s.Start(line); err == nil {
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

func (s *holdSession) say(line string) error {
	_, err := io.WriteString(s.in, line+"\n")
	return err
}

// sender returns a queue of lines to write, so that a host that stops reading does not
// block the caller.
func (s *holdSession) sender() chan<- string {
	lines := make(chan string, 1024)
	go func() {
		for line := range lines {
			if err := s.say(line); err != nil {
				break
			}
		}
		s.in.Close()
		for range lines { // drain the queue
		}
	}()
	return lines
}

// goodbye is how long a script may take to exit after its input is closed.
const goodbye = 2 * time.Second

// close ends the session. After Release it waits for the script to exit, so that the next
// operation finds the host unlocked. The script's input is already closed.
func (s *holdSession) close(ctx context.Context) {
	defer s.end()
	if ctx.Err() == nil {
		return
	}
	late := time.NewTimer(goodbye)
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

func (s *holdSession) hear(ctx context.Context) (string, error) {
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
