package sshconn

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/ha-install/ha-install/inventory/redact"
	"github.com/ha-install/ha-install/inventory/usertext"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// EnvSudoPassword holds the password for hosts whose sudo asks for one.
const EnvSudoPassword = "HA_INSTALL_SUDO_PASSWORD"

// Password is what sudo asks for. Hosts share it, and often the account too.
type Password struct {
	text string

	mu       sync.Mutex
	accepted bool
	refuser  string // the host that refused it before any had accepted it
}

// passwords has each Password once, by its text.
var passwords sync.Map

// NewPassword returns nil for an empty text.
func NewPassword(text string) *Password {
	if text == "" {
		return nil
	}
	redact.Add(text)
	p, _ := passwords.LoadOrStore(text, &Password{text: text})
	return p.(*Password)
}

// Format keeps the password out of everything that prints it.
func (*Password) Format(s fmt.State, _ rune) { fmt.Fprint(s, "(a password)") }

// Line returns the password as sudo reads it.
func (p *Password) Line() string { return p.text + "\n" }

// Try calls verify for a host. Until one host has accepted the password, hosts take turns, and one
// refusal stands for all: a typo must not count against a central account once for every host.
func (p *Password) Try(name, user string, verify func() error) error {
	p.mu.Lock()
	if p.accepted {
		p.mu.Unlock()
		return verify()
	}
	defer p.mu.Unlock()
	if p.refuser != "" {
		return &host.SudoError{Host: name, User: user, Reason: host.SudoWrongPassword, Detail: "not tried again after " + p.refuser}
	}
	err := verify()
	if refusal, ok := errors.AsType[*host.SudoError](err); ok && refusal.Reason == host.SudoWrongPassword {
		p.refuser = name
	}
	p.accepted = err == nil
	return err
}

type typedKey struct{}

// WithSudoPassword gives ConfigFor a password that the operator has typed.
func WithSudoPassword(ctx context.Context, typed string) context.Context {
	return context.WithValue(ctx, typedKey{}, NewPassword(typed))
}

// sudoPassword takes the typed password, else that of the inventory's file, else the variable's.
func (s *settings) sudoPassword(ctx context.Context, file, baseDir string) (*Password, error) {
	if typed, _ := ctx.Value(typedKey{}).(*Password); typed != nil {
		return typed, nil
	}
	if file == "" {
		text, err := usertext.FirstLine([]byte(os.Getenv(EnvSudoPassword)))
		return NewPassword(text), err
	}
	text, err := usertext.ReadSecret(s.paths([]string{file}, baseDir)[0])
	if err != nil {
		return nil, fmt.Errorf("ssh.sudoPasswordFile: %w", err)
	}
	return NewPassword(text), nil
}
