package reboot

import (
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
)

// findBastions returns the names of the hosts through which this machine reaches others, or on which it runs.
// The inventory may name a bastion by an address that no host's line has, or leave it to ssh's
// configuration, so the masters are also asked where their logins come from.
func findBastions(ctx context.Context, s *session.Session) (names []string) {
	logins, _ := session.Gather(ctx, s, s.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, h host.Host) ([]string, error) {
		port := strconv.Itoa(liveness.SSHEndpointOf(ctx, s, ih).Port)
		out, err := h.Query(ctx, "ss", "--no-header", "--tcp", "--numeric", "state", "established", "sport", "=", ":"+port)
		return parsePeers(string(out)), err // without an answer, the inventory must do
	})
	var addresses []string
	for _, ih := range s.Cluster.Spec.Hosts {
		addresses = append(addresses, logins[ih.Name]...)
		if bastion := s.Cluster.EffectiveSSH(ih).Bastion; bastion != nil {
			addresses = append(addresses, bastion.Address)
		}
	}
	for _, ih := range s.Cluster.Spec.Hosts {
		own := []string{ih.Address, ih.InternalAddress, ih.IPv6Address}
		if slices.ContainsFunc(addresses, func(address string) bool { return slices.Contains(own, address) }) {
			names = append(names, ih.Name)
		}
	}
	return names
}

// parsePeers reads the lines of ss for one state: two queues, the local end, and the peer.
func parsePeers(out string) (addresses []string) {
	for line := range strings.Lines(out) {
		if fields := strings.Fields(line); len(fields) >= 4 {
			if peer, err := netip.ParseAddrPort(fields[3]); err == nil {
				addresses = append(addresses, peer.Addr().Unmap().String())
			}
		}
	}
	return addresses
}
