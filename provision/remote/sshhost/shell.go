package sshhost

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// rootShell is a root shell that runs one query after another. A separate session costs a
// login shell, PAM and sudo, far more than most queries. Changes never use it, so that
// each has its own line in sudo's log.
type rootShell struct {
	in        io.WriteCloser
	out, errs stream
	ended     chan error // receives the session's result once
	signal    func(ssh.Signal) error
	release   func()
	login     time.Duration // how long it took to start
}

// queryInShell runs a query in a pooled shell. If no shell works, answered is false and the caller
// falls back to a separate session.
func (h *SSH) queryInShell(ctx context.Context, l *link, x execution) (out []byte, answered bool, err error) {
	line, err := withEnv(x.argv, x.env)
	if err != nil {
		return nil, true, err
	}
	var a answer
	if (x.quick || phase.Reuses(ctx)) && timing.LinkOf(ctx).Far() {
		a, answered = h.askInConvoy(ctx, l, line)
	}
	if !answered {
		if a, err = h.askAlone(ctx, l, line); err != nil {
			return nil, ctx.Err() != nil, ctx.Err()
		}
	}
	if x.stderr != nil {
		_, _ = x.stderr.Write(a.errs)
	}
	if a.code != 0 {
		said := &tail{max: stderrKept}
		_, _ = said.Write(a.errs)
		return nil, true, &host.RunError{Host: h.cfg.Name, Argv: x.argv, Code: a.code, Stderr: withoutNoise(said.String())}
	}
	return a.out, true, nil
}

// askAlone has a shell to itself until the answer has come.
func (h *SSH) askAlone(ctx context.Context, l *link, line string) (answer, error) {
	if err := ctx.Err(); err != nil {
		return answer{}, err
	}
	shell, err := l.sessions.shell(ctx, func() (*rootShell, error) { return h.openShell(ctx, l) })
	if err != nil {
		return answer{}, err
	}
	a, err := shell.ask(ctx, line)
	l.sessions.giveBack(shell, err)
	return a, err
}

// giveBack pools a shell, or abandons it after an error.
func (l *limiter) giveBack(shell *rootShell, err error) {
	if err == nil {
		l.putIdle(shell)
		return
	}
	l.abandoned()
	go shell.abandon()
}

// shellStartTimeout bounds the start of a shell. A ForceCommand or a start-up file may block
// on our input.
const shellStartTimeout = 10 * time.Second

// openShell starts a shell. Once it has a session it ignores ctx, because other callers
// can use the shell.
func (h *SSH) openShell(ctx context.Context, l *link) (*rootShell, error) {
	if l.noShells.Load() {
		return nil, errors.New("an earlier shell did not start")
	}
	s, release, err := l.newSession(ctx)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	mark := rand.Text()
	line, err := h.commandLine([]string{"sh"}, nil)
	r := &rootShell{ended: make(chan error, 1), signal: s.Signal, release: release}
	var failed [3]error
	r.in, failed[0] = s.StdinPipe()
	r.out.Reader, failed[1] = s.StdoutPipe()
	r.errs.Reader, failed[2] = s.StderrPipe()
	if err := cmp.Or(err, failed[0], failed[1], failed[2]); err != nil {
		release()
		return nil, err
	}
	go func() {
		if err := h.start(s, r.in, line); err != nil {
			r.ended <- err
			return
		}
		_, _ = io.WriteString(r.in, "printf %s "+mark+"\n") // the reader notices a failed write
		r.ended <- s.Wait()
	}()
	greeted := make(chan error, 1)
	go func() {
		before, _, err := readUntil(&r.out, mark, 0)
		if err == nil && len(before) > 0 {
			err = errors.New("something is printed before every command")
		}
		greeted <- err
	}()
	select {
	case err = <-greeted:
	case <-time.After(timing.LinkOf(ctx).Allow(shellStartTimeout, timing.HandshakeTrips)):
		err = errors.New("the shell did not start")
	}
	if err != nil {
		l.noShells.Store(true)
		go r.abandon()
		return nil, err
	}
	r.login = time.Since(began)
	return r, nil
}

// end lets the shell exit before releasing its slot, so that the slot is free on the host
// too. The returned channel closes after the release.
func (r *rootShell) end() <-chan struct{} {
	free := make(chan struct{})
	go func() {
		defer close(free)
		r.in.Close()
		select {
		case <-r.ended: //nolint:errcheck // the shell is closing, however it ends
		case <-time.After(exitGrace):
		}
		r.release()
	}()
	return free
}

// abandon closes the shell without waiting for its query.
func (r *rootShell) abandon() { // may block when the peer hangs
	_ = r.signal(ssh.SIGTERM) // reaches what runs as the same user; closing stops the rest at its next write
	r.release()
}

// answer is a command's output and exit code (128 + the signal number if it was killed).
type answer struct {
	out, errs []byte
	code      int
}

// marks enclose the output of one command line: leftover processes of earlier queries may print too.
type marks struct{ begin, end string }

func newMarks() marks { return marks{rand.Text(), rand.Text()} }

// ask runs one command line. After an error the shell is unusable.
func (r *rootShell) ask(ctx context.Context, line string) (answer, error) {
	m := newMarks()
	go r.send(line, m)
	return r.receive(ctx, m)
}

func (r *rootShell) send(line string, m marks) {
	// exec runs the program even if the shell has a builtin of that name. The readers notice a failed write.
	_, _ = fmt.Fprintf(r.in, "printf %s\nprintf %s >&2\n(exec %s) </dev/null\nset -- $?\nprintf %%s%%03d %s $1\nprintf %%s%%03d %s $1 >&2\n",
		m.begin, m.begin, line, m.end, m.end)
}

// receive reads the answer to the oldest line that was sent.
func (r *rootShell) receive(ctx context.Context, m marks) (answer, error) {
	type part struct {
		text []byte
		code int
		err  error
	}
	read := func(from *stream) <-chan part {
		to := make(chan part, 1)
		go func() {
			text, code, err := readUntil(from, m.end, len("000"))
			_, text, _ = bytes.Cut(text, []byte(m.begin))
			to <- part{text, code, err}
		}()
		return to
	}
	outs, errs := read(&r.out), read(&r.errs)
	var a answer
	for range 2 {
		var p part
		select {
		case p = <-outs:
			a.out, a.code = p.text, p.code
		case p = <-errs:
			a.errs = p.text
		case <-ctx.Done():
			return answer{}, ctx.Err()
		}
		if p.err != nil {
			return answer{}, p.err
		}
	}
	return a, nil
}

// stream is an output of a shell.
type stream struct {
	io.Reader
	early []byte // of the next answer, read together with the last one
}

func (s *stream) Read(p []byte) (int, error) {
	if len(s.early) == 0 {
		return s.Reader.Read(p)
	}
	n := copy(p, s.early)
	s.early = s.early[n:]
	return n, nil
}

// readUntil reads up to mark. It returns the text before it and the fixed-width number after it.
func readUntil(r *stream, mark string, digits int) (text []byte, number int, err error) {
	var got bytes.Buffer
	chunk := make([]byte, 32<<10)
	for {
		n, err := r.Read(chunk)
		seen := max(0, got.Len()-len(mark)-digits)
		got.Write(chunk[:n])
		if at := bytes.Index(got.Bytes()[seen:], []byte(mark)); at >= 0 && seen+at+len(mark)+digits <= got.Len() {
			text, behind := got.Bytes()[:seen+at], got.Bytes()[seen+at+len(mark):]
			r.early = slices.Concat(behind[digits:], r.early)
			if digits > 0 {
				number, err = strconv.Atoi(string(behind[:digits]))
				return text, number, err
			}
			return text, 0, nil
		}
		if err == nil && got.Len() > maxOutput {
			err = errTooLarge
		}
		if err != nil {
			return nil, 0, err
		}
	}
}
