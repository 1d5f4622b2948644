package sshhost

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/remote/sshconn"
)

// Every command gets this environment, so that it does not depend on sshd, PAM, sudo's
// secure_path or the user's locale.
const (
	searchPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/bin:" + host.ToolDir
	locale     = "LC_ALL=C"
)

// withoutProxy are env's arguments that remove a proxy of /etc/environment or of systemd.
// Our commands talk only to the cluster, and kubeadm would copy a proxy into its pods.
var withoutProxy = []string{"-uHTTP_PROXY", "-uHTTPS_PROXY", "-uALL_PROXY", "-uhttp_proxy", "-uhttps_proxy", "-uall_proxy"}

// stderrKept is how much of a failed command's standard error an error shows.
const stderrKept = 4 << 10

// Query runs a command that changes nothing, as root, and returns its standard
// output. It runs again on a new connection when the old one was lost.
func (h *SSH) Query(ctx context.Context, argv ...string) ([]byte, error) {
	if out, known := h.picture(ctx).answer(h.question("query", argv...)); known {
		return out, nil
	}
	out, err := phase.AskOnce(ctx, h.question("query", argv...), func() ([]byte, error) { return h.query(ctx, execution{argv: argv}) })
	return bytes.Clone(out), err
}

// question is a key of phase.AskOnce.
type question struct {
	to          *SSH
	kind, about string
}

func (h *SSH) question(kind string, about ...string) question {
	return question{h, kind, strings.Join(about, "\x00")}
}

func (h *SSH) query(ctx context.Context, x execution) ([]byte, error) {
	var out []byte
	err := h.idempotent(ctx, func(l *link) (err error) {
		out, err = h.exec(ctx, l, x)
		return err
	})
	if err != nil {
		return nil, h.named(x.argv, err)
	}
	return out, nil
}

// Run runs a command as root and returns its standard output. It never resends the
// command: a connection lost meanwhile gives ErrConnectionLost.
func (h *SSH) Run(ctx context.Context, cmd host.Command) ([]byte, error) {
	sent, how := false, fencedWork
	if cmd.Stdin != nil {
		how = fencedStdin
	}
	var out []byte
	err := h.idempotent(ctx, func(l *link) (err error) {
		out, err = h.exec(ctx, l, execution{argv: cmd.Argv, env: cmd.Env, stdin: cmd.Stdin, stdout: cmd.Stdout, sent: &sent, fenced: how})
		if err != nil && sent && ctx.Err() == nil && lost(l, err) {
			return fmt.Errorf("%w: %w", host.ErrConnectionLost, err)
		}
		return err
	})
	if err != nil {
		return nil, h.named(cmd.Argv, err)
	}
	return out, nil
}

// named puts host and command before errors that do not carry them.
func (h *SSH) named(argv []string, err error) error {
	var run *host.RunError
	var sudo *host.SudoError
	var away *host.UnreachableError
	var key *host.HostKeyError
	var auth *host.AuthError
	var fenced *host.FencedError
	if errors.As(err, new(*ssh.ExitMissingError)) && !errors.Is(err, host.ErrConnectionLost) {
		return &host.RunError{Host: h.cfg.Name, Argv: argv, Code: -1}
	}
	if errors.As(err, &run) || errors.As(err, &sudo) || errors.As(err, &away) || errors.As(err, &key) || errors.As(err, &auth) || errors.As(err, &fenced) {
		return err
	}
	return fmt.Errorf("%s: %s: %w", h.cfg.Name, host.Brief(argv), err)
}

// execution is one command on one session.
type execution struct {
	argv   []string
	env    map[string]string
	stdin  io.Reader
	stdout io.Writer // default: returned by exec
	stderr io.Writer // in addition to what an error keeps
	sent   *bool     // set when the command may have reached the host
	fenced string    // fence mode; "" if the command changes nothing
	quick  bool      // a query that takes no time on the host
}

// commandLine is what sshd hands to the user's login shell.
func (h *SSH) commandLine(argv []string, env map[string]string) (string, error) {
	line, err := withEnv(argv, env, slices.Concat(withoutProxy, []string{searchPath, locale})...)
	if err != nil {
		return "", err
	}
	return h.asRoot() + line, nil
}

// withEnv is a command with its environment, quoted for a shell.
func withEnv(argv []string, env map[string]string, settings ...string) (string, error) {
	if len(argv) == 0 {
		return "", errors.New("no command")
	}
	full := append([]string{"env"}, settings...)
	names := make([]string, 0, len(env))
	for name := range env {
		if name == "" || strings.ContainsAny(name, "=-") {
			return "", fmt.Errorf("invalid environment variable name: %q", name)
		}
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		full = append(full, name+"="+env[name])
	}
	if strings.Contains(argv[0], "=") {
		return "", fmt.Errorf("a command cannot have '=' in its name: %q", argv[0]) // env would take it for a setting
	}
	if len(full) == 1 { // nothing to set: skip the env process
		full = nil
	}
	full = append(full, argv...)
	for _, a := range full {
		if strings.IndexByte(a, 0) >= 0 {
			return "", errors.New("an argument holds a NUL byte")
		}
	}
	return shell.Quote(full), nil
}

// exec runs one command on the connection and waits for it. Cancelling ctx closes the session.
func (h *SSH) exec(ctx context.Context, l *link, x execution) (result []byte, err error) {
	defer h.traced(ctx, &x, &result, &err)()
	if x.fenced == "" && x.stdin == nil && x.stdout == nil && h.local == nil {
		if out, answered, err := h.queryInShell(ctx, l, x); answered {
			return out, err
		}
	}
	var under *fence
	if x.fenced != "" {
		phase.Forget(ctx)
		under = h.fence.Load()
	}
	if err := under.ask(ctx); err != nil {
		return nil, err
	}
	line, err := h.commandLine(under.wrap(x.fenced, x.argv), x.env)
	if err != nil {
		return nil, err
	}
	run := h.execInSession
	if h.local != nil {
		run = h.execLocally
	}
	result, err = run(ctx, l, line, x)
	return result, under.refusal(h.cfg.Name, err)
}

func (h *SSH) execInSession(ctx context.Context, l *link, line string, x execution) ([]byte, error) {
	s, release, err := l.newSession(ctx)
	if err != nil {
		return nil, err
	}
	var out outputBuffer
	errs := &tail{max: stderrKept}
	gate := &writeGate{}
	defer gate.shut()
	stdout, stderr := x.outputs(&out, errs)
	s.Stdout, s.Stderr = gate.to(stdout), gate.to(stderr)
	if x.sent != nil {
		*x.sent = true
	}
	ended := make(chan error, 1)
	go func() { ended <- h.runFed(s, line, x.stdin); release() }()
	select {
	case err = <-ended:
	case <-ctx.Done():
		go func() { // may block when the peer hangs
			_ = s.Signal(ssh.SIGTERM) // reaches what runs as the same user; closing stops the rest at its next write
			release()
		}()
		return nil, ctx.Err()
	case <-l.Done():
		select {
		case err = <-ended: // it may have ended just before
		case <-time.After(sshconn.LostGrace):
			err = fmt.Errorf("%w: %w", io.EOF, l.Cause())
		}
	}
	if err != nil {
		gate.shut()
		return nil, h.runError(x.argv, errs.String(), err)
	}
	if out.over {
		return nil, errTooLarge
	}
	return out.kept.Bytes(), nil
}

// outputs returns where a command writes. x.stdout replaces out; x.stderr gets a copy of errs.
func (x execution) outputs(out, errs io.Writer) (stdout, stderr io.Writer) {
	if x.stdout != nil {
		out = x.stdout
	}
	if x.stderr != nil {
		errs = io.MultiWriter(errs, x.stderr)
	}
	return out, errs
}

// maxOutput limits the bytes of a file or of command output that are read into memory. It
// is far above anything we expect.
const maxOutput = 64 << 20

var errTooLarge = fmt.Errorf("the content exceeds %d MB", maxOutput>>20)

// outputBuffer buffers a command's output. It discards the excess, so that the command can finish.
type outputBuffer struct {
	kept bytes.Buffer
	over bool
}

func (s *outputBuffer) Write(p []byte) (int, error) {
	if s.over = s.over || s.kept.Len()+len(p) > maxOutput; !s.over {
		s.kept.Write(p)
	}
	return len(p), nil
}

// runFed runs line, and copies stdin, if any, in its own goroutine. With Session.Stdin, the library
// would wait for EOF even after the command has exited.
func (h *SSH) runFed(s *ssh.Session, line string, stdin io.Reader) error {
	in, err := s.StdinPipe()
	if err != nil {
		return err
	}
	if err := h.start(s, in, line); err != nil {
		return err
	}
	go func() {
		if stdin != nil {
			_, _ = io.Copy(in, stdin) // the command may stop reading early
		}
		in.Close()
	}()
	return s.Wait()
}

// writeGate stops a session's goroutines from writing after the caller has returned.
type writeGate struct {
	mu     sync.Mutex
	closed bool
}

func (g *writeGate) shut() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
}

func (g *writeGate) to(w io.Writer) io.Writer { return &gated{g, w} }

type gated struct {
	*writeGate
	w io.Writer
}

func (g *gated) Write(p []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return 0, io.ErrClosedPipe
	}
	return g.w.Write(p)
}

// runError converts an ssh.ExitError to *RunError or *SudoError.
func (h *SSH) runError(argv []string, stderr string, err error) error {
	exit, ok := errors.AsType[*ssh.ExitError](err)
	if !ok {
		return err
	}
	stderr = withoutNoise(stderr)
	if h.cfg.UsesSudo() && (strings.HasPrefix(stderr, "sudo: ") || strings.HasPrefix(stderr, "sudo-rs: ")) {
		if e := sudoError(h.cfg.Name, h.cfg.User, stderr); e != nil {
			return e
		}
	}
	e := &host.RunError{Host: h.cfg.Name, Argv: argv, Code: exit.ExitStatus(), Signal: exit.Signal(), Stderr: stderr}
	if e.Signal != "" {
		e.Code = -1
	}
	return e
}
