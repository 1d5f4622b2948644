package session

import (
	"context"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/remote/host"
)

// MasterByHostname finds the inventory's name of the control plane node with that hostname.
// Controller managers and schedulers sign their leases with the hostname. It asks the
// nodes unless exactly one name fits. An unknown hostname comes back unchanged.
func (s *Session) MasterByHostname(ctx context.Context, hostname string) (name string, master bool) {
	matching := slices.DeleteFunc(s.Cluster.ControlPlanes(), func(ih inventory.Host) bool { return !ih.HasHostname(hostname) })
	if len(matching) == 1 {
		return matching[0].Name, true
	}
	s.mu.Lock()
	name, master = s.byHostname[hostname]
	s.mu.Unlock()
	if master {
		return name, true
	}
	// An unreachable node only leaves its own hostname unknown.
	_ = s.Each(ctx, s.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, h host.Host) error {
		out, err := h.Query(ctx, "uname", "-n")
		if err != nil {
			return err
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.byHostname[strings.TrimSpace(string(out))] = ih.Name
		return nil
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if name, master = s.byHostname[hostname]; master {
		return name, true
	}
	return hostname, false
}
