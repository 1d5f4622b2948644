package sim

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"
	"google.golang.org/grpc/test/bufconn"

	"github.com/ha-install/ha-install/provision/remote/sshconn"
)

// DialContext connects to a simulated service. A closed port refuses at once. A host that is
// down or an unassigned address times out.
func (h *Host) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	ip, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if h.ForbidsTunnels {
		return nil, sshconn.TunnelError(&ssh.OpenChannelError{Reason: ssh.Prohibited, Message: "open failed"})
	}
	at, to, err := h.route(ip, port)
	if errors.Is(err, syscall.ETIMEDOUT) && h.w.Slow { // no reply at all
		select {
		case <-ctx.Done():
		case <-time.After(noAnswer):
		}
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	t := &tunnel{&backlog{to: to}, h, at}
	h.tunnels[t], at.tunnels[t] = true, true
	return t, nil
}

// noAnswer is the connect timeout for an unassigned address.
const noAnswer = 3 * time.Second

// route finds the host and the service that a connection from here ends at.
func (h *Host) route(ip, port string) (*Host, *bufconn.Listener, error) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	if err := h.reach(context.Background()); err != nil {
		return nil, nil, err
	}
	if ip == h.w.vip && h.w.Outside != nil {
		return h.w.Outside.lead(h)
	}
	if h.w.Endpoints != nil && h.balancerAt(ip, port) != nil {
		if up := h.w.up(); len(up) > 0 {
			h.turn++
			return up[h.turn%len(up)], up[h.turn%len(up)].service("6443"), nil
		}
	}
	if ip == "127.0.0.1" && port == h.w.port && h.balancesAt(port) {
		if at := h.nextLocalBackend(); at != nil {
			return at, at.service("6443"), nil
		}
		return nil, nil, syscall.ECONNRESET
	}
	if port == "53" {
		return h.nameServer(ip)
	}
	if strings.HasPrefix(ip, "10.244.") && port == "8080" {
		return h, h.server("pod", func(p *bufconn.Listener) {
			h.serveHTTP(p, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "ok") }), nil)
		}), nil
	}
	for _, other := range h.w.hosts {
		if ip == h.w.vip && other.HoldsVIP() && h.w.Endpoints == nil {
			if at := h.w.nextBackend(h); at != nil {
				return at, at.service("6443"), nil
			}
			return nil, nil, syscall.ECONNREFUSED
		}
		if (ip == other.address || ip == h.loopbackAt(port) && other == h) && !other.Down && !other.off {
			if to := other.service(port); to != nil {
				return other, to, nil
			}
			return nil, nil, syscall.ECONNREFUSED
		}
	}
	if at := net.JoinHostPort(ip, port); h.w.Strangers[at] != (Stranger{}) {
		return h, h.server("stranger at "+at, func(p *bufconn.Listener) { h.stranger(p, h.w.Strangers[at]) }), nil
	}
	return nil, nil, syscall.ETIMEDOUT
}
