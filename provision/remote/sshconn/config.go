package sshconn

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/sshconfig"
)

// Config says how to reach one host and log in. ConfigFor builds it.
type Config struct {
	Name    string // in the inventory; prefixes every error
	Address string // IP or DNS name to dial
	Port    int
	User    string
	// IdentityFiles are private keys. Those from the inventory must exist; ssh's defaults may
	// be missing.
	IdentityFiles []Identity
	Certificates  []string // of these keys or the agent's, besides KEY-cert.pub
	// IdentitiesOnly keeps agent keys that are not among IdentityFiles from being offered.
	IdentitiesOnly bool
	AgentSocket    string   // "" for no agent
	KnownHosts     []string // files in ssh's known_hosts format
	HostKeys       []string // pinned keys; when set, KnownHosts is ignored
	HostKeyAlias   string   // the name to look up in KnownHosts; default Address
	// Sudo runs commands through sudo; nil means true unless User is root.
	Sudo         *bool
	SudoPassword *Password // sent only if sudo asks; may be nil
	Bastion      *Config   // jump host, which may have its own

	ConnectTimeout time.Duration // for TCP and handshake together; default 15 s
	// KeepAlive is the interval of keepalive requests; default 5 s. The connection is closed
	// after 2.5 intervals of silence.
	KeepAlive time.Duration
	// Patience is how long an SFTP server may leave a request unanswered before the connection
	// is closed; default 5 min.
	Patience time.Duration

	former string // the "host:port" whose entries in KnownHosts count instead; see WithFormerAddresses
}

// Identity is a private key file.
type Identity struct {
	Path     string
	Required bool // given by the inventory: an error when missing
}

// WithDefaults fills in the unset fields that have a default.
func (c Config) WithDefaults() Config {
	if c.Port == 0 {
		c.Port = 22
	}
	if c.User == "" {
		c.User = "root"
	}
	if c.ConnectTimeout == 0 {
		c.ConnectTimeout = 15 * time.Second
	}
	if c.KeepAlive == 0 {
		c.KeepAlive = 5 * time.Second
	}
	if c.Patience == 0 {
		c.Patience = 5 * time.Minute
	}
	return c
}

// HostPort is the address to dial, "host:port".
func (c Config) HostPort() string { return net.JoinHostPort(c.Address, strconv.Itoa(c.Port)) }

// UsesSudo reports whether commands need sudo to run as root.
func (c Config) UsesSudo() bool {
	if c.Sudo != nil {
		return *c.Sudo && c.User != "root"
	}
	return c.User != "root"
}

// ConfigFor merges, field by field and most specific first: the host's own ssh
// section, the inventory's defaults, ~/.ssh/config and /etc/ssh/ssh_config as
// ssh reads them for the host's address, and ssh's defaults. Relative paths of
// the inventory start at baseDir.
func ConfigFor(ctx context.Context, c *inventory.Cluster, h inventory.Host, baseDir string) (Config, error) {
	s, err := loadSettings()
	if err != nil {
		return Config{}, fmt.Errorf("%s: %w", h.Name, err)
	}
	cfg, err := s.configFor(ctx, c, h, baseDir)
	if err == nil {
		cfg.former, err = s.formerAddress(ctx, cfg)
	}
	return cfg, err
}

func (s *settings) configFor(ctx context.Context, c *inventory.Cluster, h inventory.Host, baseDir string) (Config, error) {
	in := c.EffectiveSSH(h)
	direct := h.SSH.Bastion != nil && h.SSH.Bastion.Address == inventory.NoBastion
	cfg, err := s.config(ctx, h.Name, target{address: h.Address, port: in.Port, user: in.User}, "root", route{given: direct || in.Bastion != nil})
	if err != nil {
		return Config{}, fmt.Errorf("%s: %w", h.Name, err)
	}
	if cfg.Sudo = in.Sudo; cfg.UsesSudo() {
		if cfg.SudoPassword, err = s.sudoPassword(ctx, in.SudoPasswordFile, baseDir); err != nil {
			return Config{}, fmt.Errorf("%s: %w", h.Name, err)
		}
	}
	if len(in.IdentityFiles) > 0 {
		cfg.IdentityFiles = s.required(in.IdentityFiles, baseDir)
		cfg.IdentitiesOnly = false
	}
	if in.Agent != nil && !*in.Agent {
		cfg.AgentSocket = ""
	}
	if len(in.KnownHosts) > 0 {
		cfg.KnownHosts = s.paths(in.KnownHosts, baseDir)
		cfg.HostKeyAlias = ""
	}
	cfg.HostKeys = in.HostKeys
	if b := in.Bastion; b != nil && !direct {
		if cfg.Bastion, err = s.bastion(ctx, b, cfg, in, baseDir); err != nil {
			return Config{}, fmt.Errorf("%s: %w", h.Name, err)
		}
	} else {
		for j := cfg.Bastion; j != nil; j = j.Bastion {
			if len(in.KnownHosts) > 0 {
				j.KnownHosts = cfg.KnownHosts
			}
		}
	}
	return cfg, nil
}

// bastion configures the inventory's jump host. Unset fields come from ssh's
// configuration, then from the host's own settings.
func (s *settings) bastion(ctx context.Context, b *inventory.Bastion, host Config, in inventory.SSH, baseDir string) (*Config, error) {
	cfg, err := s.config(ctx, "bastion "+b.Address, target{address: b.Address, port: b.Port, user: b.User}, host.User, route{})
	if err != nil {
		return nil, fmt.Errorf("bastion %s: %w", b.Address, err)
	}
	switch {
	case len(b.IdentityFiles) > 0:
		cfg.IdentityFiles, cfg.IdentitiesOnly = s.required(b.IdentityFiles, baseDir), false
	case len(in.IdentityFiles) > 0:
		cfg.IdentityFiles, cfg.IdentitiesOnly = host.IdentityFiles, false
	}
	if len(in.KnownHosts) > 0 {
		cfg.KnownHosts, cfg.HostKeyAlias = host.KnownHosts, ""
	}
	if in.Agent != nil && !*in.Agent {
		cfg.AgentSocket = ""
	}
	cfg.HostKeys = b.HostKeys
	return &cfg, nil
}

func (s *settings) required(files []string, baseDir string) []Identity {
	var out []Identity
	for _, f := range s.paths(files, baseDir) {
		out = append(out, Identity{Path: f, Required: true})
	}
	return out
}

func (s *settings) paths(files []string, baseDir string) []string {
	var out []string
	for _, f := range files {
		f = s.expandHome(f)
		if !filepath.IsAbs(f) {
			f = filepath.Join(baseDir, f)
		}
		out = append(out, f)
	}
	return out
}

func (s *settings) expandHome(path string) string {
	if path == "~" {
		return s.Home
	}
	if rest, ok := strings.CutPrefix(path, "~/"); ok {
		return filepath.Join(s.Home, rest)
	}
	return path
}

// target holds the arguments of "ssh -p port user@address".
type target struct {
	address string
	port    int
	user    string
}

// parseTarget reads a hop of ProxyJump: [user@]host[:port] or ssh://[user@]host[:port].
func parseTarget(s string) (target, error) {
	var t target
	rest := strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(s), "ssh://"), "/")
	if i := strings.LastIndexByte(rest, '@'); i >= 0 {
		t.user, rest = rest[:i], rest[i+1:]
	}
	port := ""
	switch {
	case strings.HasPrefix(rest, "["):
		var ok bool
		if t.address, rest, ok = strings.Cut(rest[1:], "]"); !ok {
			return t, fmt.Errorf("%q: a bracket is not closed", s)
		}
		port = strings.TrimPrefix(rest, ":")
	case strings.Count(rest, ":") == 1:
		t.address, port, _ = strings.Cut(rest, ":")
	default:
		t.address = rest
	}
	if t.address == "" {
		return t, fmt.Errorf("%q: no host", s)
	}
	if port != "" {
		n, err := strconv.Atoi(port)
		if err != nil || n < 1 || n > 65535 {
			return t, fmt.Errorf("%q: bad port %q", s, port)
		}
		t.port = n
	}
	return t, nil
}

// loadSettings finds the user's and the system's ssh configuration.
func loadSettings() (*settings, error) {
	dir, err := home()
	if err != nil {
		return nil, fmt.Errorf("ssh configuration: %w", err)
	}
	return &settings{sshconfig.ForHome(dir)}, nil
}

// ParseDestination parses [USER@]HOST[:PORT]. A part that is left out is zero.
func ParseDestination(s string) (user, address string, port int, err error) {
	t, err := parseTarget(s)
	return t.user, t.address, t.port, err
}
