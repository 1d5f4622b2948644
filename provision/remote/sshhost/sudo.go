package sshhost

import (
	"context"
	"errors"
	"io"
	"strings"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// sudoAsking reads the password from its input every time: -k ignores the cached credentials.
const sudoAsking = "sudo -k -S -p '' -- "

// endOfPassword follows the password on a command's input.
const endOfPassword = "ha-install: end of password"

// skipPassword reads past both lines. If a changed rule has stopped sudo from asking, the
// password must not become the command's input.
const skipPassword = `sh -c 'while read -r l && [ "$l" != "` + endOfPassword + `" ]; do :; done; unset l; exec "$@"' sh `

// asRoot returns what must stand before a command line.
func (h *SSH) asRoot() string {
	switch {
	case h.asksPassword:
		return sudoAsking + skipPassword
	case h.cfg.UsesSudo():
		return "sudo -n -- "
	}
	return ""
}

// start starts a line of commandLine on a session whose input is in, and gives sudo its password.
func (h *SSH) start(s *ssh.Session, in io.Writer, line string) error {
	if err := s.Start(line); err != nil || !h.asksPassword {
		return err
	}
	_, _ = io.WriteString(in, h.cfg.SudoPassword.Line()+endOfPassword+"\n") // if sudo has ended, its exit code says why
	return nil
}

// verifyPassword sends the password alone. sudo would take further lines for further attempts,
// and three wrong ones lock an account.
func (h *SSH) verifyPassword(ctx context.Context, l *link) error {
	s, release, err := l.newSession(ctx)
	if err != nil {
		return err
	}
	defer release()
	defer context.AfterFunc(ctx, func() { s.Close() })()
	said := &tail{max: stderrKept}
	s.Stdin, s.Stderr = strings.NewReader(h.cfg.SudoPassword.Line()), said
	err = s.Run(sudoAsking + "env true")
	if _, ended := errors.AsType[*ssh.ExitError](err); !ended {
		return err
	}
	if e := sudoError(h.cfg.Name, h.cfg.User, said.String()); e != nil && e.Reason != host.SudoPassword {
		return e
	}
	return &host.SudoError{Host: h.cfg.Name, User: h.cfg.User, Reason: host.SudoWrongPassword}
}

// probeWithPassword is probe, once more with the password if sudo asks for one.
func (h *SSH) probeWithPassword(ctx context.Context, l *link) (Facts, error) {
	facts, err := h.probe(ctx, l)
	if e, ok := errors.AsType[*host.SudoError](err); !ok || e.Reason != host.SudoPassword || h.cfg.SudoPassword == nil {
		return facts, err
	}
	if err := h.cfg.SudoPassword.Try(h.cfg.Name, h.cfg.User, func() error { return h.verifyPassword(ctx, l) }); err != nil {
		return Facts{}, err
	}
	h.asksPassword = true
	l.noShells.Store(false) // the first one failed for want of the password
	return h.probe(ctx, l)
}
