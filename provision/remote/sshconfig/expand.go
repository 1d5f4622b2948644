package sshconfig

import (
	"cmp"
	"crypto/sha1"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory/sshjump"
)

var defaultIdentities = []string{"~/.ssh/id_ed25519", "~/.ssh/id_ecdsa", "~/.ssh/id_rsa"}

// settings fills in defaults, and expands what ssh expands only when it connects.
func (s Source) settings(t Target, o options) Settings {
	tokens := s.tokens(t, o, o.first("hostname"))
	paths := func(key string, defaults ...string) (out []string) {
		files := o[key]
		if len(files) == 0 {
			files = defaults
		}
		for _, f := range files {
			if !strings.EqualFold(f, "none") {
				out = append(out, s.path(f, tokens))
			}
		}
		return out
	}
	port, _ := strconv.Atoi(o.port()) // ssh or the parser has checked it
	out := Settings{
		HostName: o.first("hostname"), Port: port, User: o.user(), HostKeyAlias: strings.ToLower(o.first("hostkeyalias")),
		IdentityFiles: paths("identityfile", defaultIdentities...), Certificates: paths("certificatefile"),
		IdentitiesOnly: o.yes("identitiesonly"), AgentSocket: s.agentSocket(o.first("identityagent"), tokens),
		KnownHosts: append(paths("userknownhostsfile", "~/.ssh/known_hosts", "~/.ssh/known_hosts2"),
			paths("globalknownhostsfile", "/etc/ssh/ssh_known_hosts", "/etc/ssh/ssh_known_hosts2")...),
		ConnectTimeout: duration(o.first("connecttimeout")), ProxyCommand: o.unlessNone("proxycommand") != "",
	}
	if jump := o.unlessNone("proxyjump"); jump != "" {
		out.Jumps = strings.Split(tokens.Replace(jump), ",")
	}
	if jump, ok := sshjump.FromProxyCommand(strings.Join(o["proxycommand"], " ")); ok {
		out.Jumps, out.ProxyCommand = []string{tokens.Replace(jump.String())}, false
	}
	return out
}

// duration reads "90", "1m30" and "1m30s"; anything else, such as "none", is 0.
func duration(text string) time.Duration {
	d, err := time.ParseDuration(strings.ToLower(text))
	if err != nil {
		d, _ = time.ParseDuration(strings.ToLower(text) + "s")
	}
	return max(d, 0)
}

func (s Source) agentSocket(setting string, tokens *strings.Replacer) string {
	switch {
	case strings.EqualFold(setting, "none"):
		return ""
	case setting == "", setting == "SSH_AUTH_SOCK":
		return os.Getenv("SSH_AUTH_SOCK")
	case strings.HasPrefix(setting, "$") && !strings.HasPrefix(setting, "${"):
		return os.Getenv(setting[1:])
	default:
		return s.path(setting, tokens)
	}
}

// path expands a file's name; a relative one starts at the working directory, as in ssh.
func (s Source) path(name string, tokens *strings.Replacer) string {
	name = s.expand(name, tokens)
	if abs, err := filepath.Abs(name); err == nil && name != "" {
		return abs
	}
	return name
}

var variable = regexp.MustCompile(`\$\{\w+\}`)

// expand replaces %-tokens, ${VARIABLES}, ~ and ~user.
func (s Source) expand(name string, tokens *strings.Replacer) string {
	name = variable.ReplaceAllStringFunc(tokens.Replace(name), os.ExpandEnv)
	first, rest, _ := strings.Cut(name, "/")
	if first == "~" {
		return filepath.Join(s.Home, rest)
	}
	if owner, ok := strings.CutPrefix(first, "~"); ok {
		if u, err := user.Lookup(owner); err == nil {
			return filepath.Join(u.HomeDir, rest)
		}
	}
	return name
}

// tokens are those of ssh_config(5), TOKENS.
func (s Source) tokens(t Target, o options, hostname string) *strings.Replacer {
	local, _ := os.Hostname()
	short, _, _ := strings.Cut(local, ".")
	return strings.NewReplacer(
		"%%", "%", "%d", s.Home, "%h", hostname, "%n", t.Host, "%p", o.port(), "%r", o.user(),
		"%u", localUser(), "%i", strconv.Itoa(os.Getuid()), "%l", local, "%L", short,
		"%k", cmp.Or(strings.ToLower(o.first("hostkeyalias")), t.Host),
		"%C", fmt.Sprintf("%x", sha1.Sum([]byte(local+hostname+o.port()+o.user()))),
	)
}
