package sshhost

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/provision/host"
)

// rootShell is a root shell that runs one query after another. A separate session costs a
// login shell, PAM and sudo, far more than most queries. Changes never use it, so that
// each has its own line in sudo's log.
type rootShell struct {
	in        io.WriteCloser
	out, errs io.Reader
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
	shell, err := l.sessions.shell(ctx, func() (*rootShell, error) { return h.openShell(ctx, l) })
	if err != nil {
		return nil, ctx.Err() != nil, ctx.Err()
	}
	a, err := shell.ask(ctx, line)
	if err != nil {
		l.sessions.abandoned()
		go shell.abandon()
		return nil, ctx.Err() != nil, ctx.Err()
	}
	l.sessions.putIdle(shell)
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
	r.out, failed[1] = s.StdoutPipe()
	r.errs, failed[2] = s.StderrPipe()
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
		before, _, err := readUntil(r.out, mark, 0)
		if err == nil && len(before) > 0 {
			err = errors.New("something is printed before every command")
		}
		greeted <- err
	}()
	select {
	case err = <-greeted:
	case <-time.After(shellStartTimeout):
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
		case <-r.ended:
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

// ask runs one command line. After an error the shell is unusable.
func (r *rootShell) ask(ctx context.Context, line string) (answer, error) {
	begin, end := rand.Text(), rand.Text() // leftover processes of earlier queries may print too
	// exec runs the program even if the shell has a builtin of that name.
	question := fmt.Sprintf("printf %s\nprintf %s >&2\n(exec %s) </dev/null\nset -- $?\nprintf %%s%%03d %s $1\nprintf %%s%%03d %s $1 >&2\n",
		begin, begin, line, end, end)
	type part struct {
		text []byte
		code int
		err  error
	}
	read := func(from io.Reader) <-chan part {
		to := make(chan part, 1)
		go func() {
			text, code, err := readUntil(from, end, len("000"))
			_, text, _ = bytes.Cut(text, []byte(begin))
			to <- part{text, code, err}
		}()
		return to
	}
	outs, errs := read(r.out), read(r.errs)
	go func() { _, _ = io.WriteString(r.in, question) }() // the readers notice a failed write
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

// readUntil reads up to mark. It returns the text before it and the fixed-width number after it.
func readUntil(r io.Reader, mark string, digits int) (text []byte, number int, err error) {
	var got bytes.Buffer
	chunk := make([]byte, 32<<10)
	for {
		n, err := r.Read(chunk)
		seen := max(0, got.Len()-len(mark)-digits)
		got.Write(chunk[:n])
		if at := bytes.Index(got.Bytes()[seen:], []byte(mark)); at >= 0 && seen+at+len(mark)+digits <= got.Len() {
			text, behind := got.Bytes()[:seen+at], got.Bytes()[seen+at+len(mark):]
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
