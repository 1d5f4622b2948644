package session

import (
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// tunnelRefusalTimeout is short because sshd refuses a tunnel before it tries to connect.
const tunnelRefusalTimeout = 2 * time.Second

// RequireTunnels fails if sshd forbids tunnels on any of the nodes. All health checks pass through
// tunnels, so a healthy node would look dead, and a restarted one would never seem to come back.
// Other faults, such as a closed port, are left to those checks.
func (s *Session) RequireTunnels(ctx context.Context, nodes []inventory.Host) error {
	ctx, cancel := timing.WithTimeout(ctx, tunnelRefusalTimeout, timing.HandshakeTrips)
	defer cancel()
	refused := s.each(ctx, s.Connected(nodes), tunnelRefusal)
	if len(refused) == 0 {
		return nil
	}
	return &failure.ConflictError{
		What: host.TunnelsForbidden + " on " + strings.Join(slices.Sorted(maps.Keys(refused)), ", "),
		Why:  "without them, ha-install cannot tell whether etcd, an API server or a kubelet works",
		Run:  host.TunnelRemedy + "; then the same command again",
	}
}

// tunnelRefusal also tries a master's own address, since PermitOpen may allow only the loopback.
func tunnelRefusal(ctx context.Context, ih inventory.Host, h host.Host) error {
	addresses := []string{kube.KubeletHealthAddress}
	if ih.Role == inventory.RoleControlPlane {
		addresses = append(addresses, net.JoinHostPort(ih.IP().String(), layout.APIPort))
	}
	return parallel.Each(parallel.All, addresses, func(address string) error {
		conn, err := h.DialContext(ctx, "tcp", address)
		if err == nil {
			_ = conn.Close()
		} else if strings.Contains(err.Error(), host.TunnelsForbidden) {
			return err
		}
		return nil
	})
}
