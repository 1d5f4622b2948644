package sshhost

import (
	"bytes"
	"strings"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// withoutNoise drops sudo's harmless warnings.
func withoutNoise(stderr string) string {
	for strings.HasPrefix(stderr, "sudo: unable to resolve host ") {
		_, stderr, _ = strings.Cut(stderr, "\n")
	}
	return stderr
}

// sudoError recognises errors of sudo and of sudo-rs, Ubuntu's default since 25.10. It
// returns nil for other output.
func sudoError(name, user, stderr string) *host.SudoError {
	line := strings.TrimSpace(withoutNoise(stderr))
	if i := strings.Index(line, "sudo: "); i > 0 && strings.HasPrefix(line, "We trust you") {
		line = line[i:] // the lecture comes first
	}
	first, _, _ := strings.Cut(line, "\n")
	e := &host.SudoError{Host: name, User: user, Detail: first}
	switch {
	case strings.Contains(line, "sudo: command not found"), strings.Contains(line, "sudo: not found"),
		strings.Contains(line, "Unknown command: sudo"), strings.Contains(line, "Unknown command 'sudo'"):
		e.Reason = host.SudoMissing
	case strings.Contains(line, "sudo: a password is required"), strings.Contains(line, ": interactive authentication is required"):
		e.Reason = host.SudoPassword
	case strings.Contains(line, "Sorry, try again."), strings.Contains(line, " incorrect password attempt"):
		e.Reason, e.Detail = host.SudoWrongPassword, ""
	case strings.Contains(line, "you must have a tty"), strings.Contains(line, "sudo: a terminal is required"):
		e.Reason = host.SudoTTY
	case strings.Contains(line, "is not in the sudoers file"), strings.Contains(line, "is not allowed to execute"),
		strings.Contains(line, "may not run sudo"), strings.Contains(line, ". I'm afraid I can't do that"):
		e.Reason = host.SudoDenied
		e.Detail, _, _ = strings.Cut(first, " '/") // omit our long command line
	default:
		return nil
	}
	return e
}

// tail keeps the last part of what is written to it.
type tail struct {
	max int
	buf bytes.Buffer
	cut bool
}

func (t *tail) Write(p []byte) (int, error) {
	t.buf.Write(p)
	if over := t.buf.Len() - t.max; over > 0 {
		t.buf.Next(over)
		t.cut = true
	}
	return len(p), nil
}

func (t *tail) String() string {
	if t.cut {
		return "..." + t.buf.String()
	}
	return t.buf.String()
}
