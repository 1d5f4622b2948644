package sshconn

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/crypto/ssh"

	"github.com/ha-install/ha-install/provision/remote/host"
)

// TunnelError explains a forbidden tunnel, and maps a refused one to ECONNREFUSED.
func TunnelError(err error) error {
	refusal, ok := errors.AsType[*ssh.OpenChannelError](err)
	if !ok {
		return err
	}
	switch {
	case refusal.Reason == ssh.Prohibited:
		return fmt.Errorf("%s; %s: %w", host.TunnelsForbidden, host.TunnelRemedy, err)
	case strings.Contains(refusal.Message, "Connection refused"):
		return fmt.Errorf("%w (%w)", syscall.ECONNREFUSED, err)
	default:
		return err
	}
}

// WithDeadlines adds deadlines to an SSH channel by putting a net.Pipe in front of it.
func WithDeadlines(channel net.Conn, via, address string) net.Conn {
	ours, inner := net.Pipe()
	t := &tunnelConn{Conn: ours, local: tunnelAddr(via), remote: tunnelAddr(address)}
	closeBoth := sync.OnceFunc(func() {
		inner.Close()
		channel.Close()
	})
	go func() {
		_, _ = io.Copy(channel, inner)
		closeBoth()
	}()
	go func() {
		_, _ = io.Copy(inner, channel)
		closeBoth()
	}()
	return t
}

type tunnelConn struct {
	net.Conn
	local, remote tunnelAddr
}

// tunnelAddr is an address as seen from the host.
type tunnelAddr string

func (t *tunnelConn) LocalAddr() net.Addr { return t.local }

func (t *tunnelConn) RemoteAddr() net.Addr { return t.remote }

func (tunnelAddr) Network() string { return "tcp" }

func (a tunnelAddr) String() string { return string(a) }
