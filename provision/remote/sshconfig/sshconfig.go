// Package sshconfig says what `ssh HOST` would do. It asks `ssh -G` where there is
// an ssh, and reads ssh's files itself where there is none.
package sshconfig

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"time"
)

// Target is what a user says to ssh: ssh -p Port User@Host. Port and User may be zero.
type Target struct {
	Host string
	Port int
	User string
	// DefaultUser logs in when nothing names a user; "" is the local user, as in ssh.
	DefaultUser string
}

// Settings are ssh's answer for a target, with defaults filled in, tokens expanded and
// paths absolute.
type Settings struct {
	HostName       string
	Port           int
	User           string
	HostKeyAlias   string
	IdentityFiles  []string
	Certificates   []string
	IdentitiesOnly bool
	AgentSocket    string // "" for no agent
	KnownHosts     []string
	ConnectTimeout time.Duration // 0 when not set
	Jumps          []string      // the hops of ProxyJump, nearest first
	ProxyCommand   bool          // a command makes the connection, and does more than a jump
}

// Source is one user's ssh configuration.
type Source struct {
	Home       string
	UserFile   string
	SystemFile string
	SSH        []string // the command that reads these files; nil for none
}

// ForHome is the configuration of this process's user, whose directory is home.
func ForHome(home string) Source {
	s := Source{Home: home, UserFile: filepath.Join(home, ".ssh", "config"), SystemFile: "/etc/ssh/ssh_config"}
	// ssh ignores $HOME. Where that names another directory, ssh would answer from other files.
	if u, err := user.Current(); err == nil && sameFile(u.HomeDir, home) {
		if program, err := exec.LookPath("ssh"); err == nil {
			s.SSH = []string{program}
		}
	}
	return s
}

func sameFile(a, b string) bool {
	one, errA := os.Stat(a)
	other, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(one, other)
}

// Resolve finds the settings for a target. It runs the commands of `Match exec`.
func (s Source) Resolve(ctx context.Context, t Target) (Settings, error) {
	o, err := s.options(ctx, t)
	if err == nil && t.User == "" && t.DefaultUser != "" && t.DefaultUser != o.user() && !s.namesUser(ctx, t, o) {
		t.User = t.DefaultUser // `Match user` and %r depend on it
		o, err = s.options(ctx, t)
	}
	if err != nil {
		return Settings{}, fmt.Errorf("ssh configuration: %w", err)
	}
	return s.settings(t, o), nil
}

// options come from ssh, or else from the parser. The parser also stands in where ssh
// rejects a file, as it does for a byte order mark or an option of another system.
func (s Source) options(ctx context.Context, t Target) (options, error) {
	if s.SSH == nil {
		return s.parse(ctx, t)
	}
	o, rejected := s.ask(ctx, t)
	if rejected == nil || errors.Is(rejected, context.DeadlineExceeded) || ctx.Err() != nil {
		return o, rejected
	}
	o, err := s.parse(ctx, t)
	if err != nil {
		return nil, fmt.Errorf("%w (%w)", err, rejected)
	}
	return o, nil
}

// namesUser says whether a User line applies. ssh prints the local user both when a
// line names it and when no line does, so the parser decides that case.
func (s Source) namesUser(ctx context.Context, t Target, o options) bool {
	if name := o.first("user"); s.SSH == nil || name != localUser() {
		return name != ""
	}
	parsed, err := s.parse(ctx, t)
	return err != nil || parsed.first("user") != ""
}

// options are arguments by lower-case keyword.
type options map[string][]string

func (o options) first(key string) string {
	if len(o[key]) == 0 {
		return ""
	}
	return o[key][0]
}

func (o options) user() string { return cmp.Or(o.first("user"), localUser()) }

func (o options) port() string { return cmp.Or(o.first("port"), "22") }

// unlessNone is the value of a keyword that "none" switches off.
func (o options) unlessNone(key string) string {
	if v := o.first(key); !strings.EqualFold(v, "none") {
		return v
	}
	return ""
}

func (o options) yes(key string) bool {
	v := strings.ToLower(o.first(key))
	return v == "yes" || v == "true" || v == "always"
}

func localUser() string {
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return os.Getenv("USER")
}
