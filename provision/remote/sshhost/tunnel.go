package sshhost

import (
	"context"
	"fmt"
	"net"

	"github.com/ha-install/ha-install/provision/remote/sshconn"
)

// DialContext opens a TCP connection from the host. The connection has working
// deadlines, which SSH channels lack and gRPC and HTTP clients need.
func (h *SSH) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	switch network {
	case "tcp", "tcp4", "tcp6":
	default:
		return nil, fmt.Errorf("%s: dial %s: network %q cannot be tunnelled", h.cfg.Name, address, network)
	}
	if h.local != nil {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	var conn net.Conn
	err := h.idempotent(ctx, func(l *link) error {
		c, err := l.Client.DialContext(ctx, network, address)
		if err != nil {
			return err
		}
		conn = sshconn.WithDeadlines(c, h.cfg.Name, address)
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("%s: dial %s: %w", h.cfg.Name, address, sshconn.TunnelError(err))
	}
	return conn, nil
}
