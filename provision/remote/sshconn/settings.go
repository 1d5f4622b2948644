package sshconn

import (
	"context"
	"errors"
	"fmt"

	"github.com/ha-install/ha-install/provision/remote/sshconfig"
)

// settings builds Configs from OpenSSH's client configuration.
type settings struct{ sshconfig.Source }

// route says whether ProxyJump and ProxyCommand count for a target.
type route struct {
	given bool // ignore them: the inventory or an earlier hop sets the route
	depth int  // jump hosts that led here
}

const maxJumps = 8

// config is what ssh would do for the target. An empty defaultUser is the local one.
func (s *settings) config(ctx context.Context, name string, t target, defaultUser string, r route) (Config, error) {
	if r.depth > maxJumps {
		return Config{}, fmt.Errorf("ssh configuration: ProxyJump leads through more than %d hosts", maxJumps)
	}
	v, err := s.Resolve(ctx, sshconfig.Target{Host: t.address, Port: t.port, User: t.user, DefaultUser: defaultUser})
	if err != nil {
		return Config{}, err
	}
	cfg := Config{
		Name: name, Address: v.HostName, Port: v.Port, User: v.User, ConnectTimeout: v.ConnectTimeout,
		Certificates: v.Certificates, IdentitiesOnly: v.IdentitiesOnly, AgentSocket: v.AgentSocket,
		KnownHosts: v.KnownHosts, HostKeyAlias: v.HostKeyAlias,
	}
	for _, f := range v.IdentityFiles {
		cfg.IdentityFiles = append(cfg.IdentityFiles, Identity{Path: f})
	}
	switch {
	case r.given:
	case v.ProxyCommand:
		err = errors.New("ssh configuration: ProxyCommand is not supported; use ProxyJump, or ssh.bastion in the inventory")
	default:
		cfg.Bastion, err = s.jumps(ctx, v.Jumps, r.depth+1)
	}
	return cfg.WithDefaults(), err
}

// jumps turns ProxyJump into a chain of bastions; the last hop is next to the host.
func (s *settings) jumps(ctx context.Context, hops []string, depth int) (*Config, error) {
	var chain *Config
	for _, hop := range hops {
		t, err := parseTarget(hop)
		if err != nil {
			return nil, fmt.Errorf("ssh configuration: ProxyJump %w", err)
		}
		cfg, err := s.config(ctx, "bastion "+t.address, t, "", route{given: chain != nil, depth: depth})
		if err != nil {
			return nil, err
		}
		if chain != nil {
			cfg.Bastion = chain // ssh reaches every hop but the first through the one before
		}
		chain = &cfg
	}
	return chain, nil
}
