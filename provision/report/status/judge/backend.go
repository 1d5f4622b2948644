package judge

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/templates/timing"
)

// checkBackend reports a balancer's servers that are drained, down, missing or not in the
// inventory.
func (c *evaluation) checkBackend(h facts.Host) {
	if h.BackendErr != "" && h.Units["haproxy"] == facts.OK {
		c.problem("%s: cannot read haproxy's backend states: %s", h.Name, h.BackendErr)
	}
	if h.Backend == nil || h.LocalBalancer { // see localBalancers
		return
	}
	for _, server := range h.Backend.Servers {
		switch {
		case c.st.OutOfService(server.Name):
		case !c.st.IsMaster(server.Name):
			c.problem("%s: backend %s is not a master in the inventory, and is %s; `ha-install apply INVENTORY` removes it",
				h.Name, server.Name, server)
		case server.AdminDisabled():
			c.problem("%s: backend %s is %s: it gets no new connections; unless a restart is in progress, `ha-install apply INVENTORY` re-enables it; a drain also expires after %s",
				h.Name, server.Name, server, timing.DrainExpiry)
		case server.State != haproxy.Up:
			c.problem("%s: backend %s is %s; if its API server is healthy, `ha-install preflight INVENTORY` checks the network between them",
				h.Name, server.Name, server)
		}
	}
	c.checkFrontends(h)
	for _, master := range c.st.Hosts {
		if _, there := h.Backend.Server(master.Name); !there && master.Role == inventory.RoleControlPlane {
			c.problem("%s: backend %s is not configured; `ha-install apply INVENTORY` adds it", h.Name, master.Name)
		}
	}
}

// checkFrontends only warns: the ports are those of workloads, which may not be installed yet.
func (c *evaluation) checkFrontends(h facts.Host) {
	for _, name := range slices.Sorted(maps.Keys(h.Backend.Frontends)) {
		servers := h.Backend.Frontends[name]
		if !slices.ContainsFunc(servers, func(s haproxy.Server) bool { return s.State == haproxy.Up }) {
			c.Warnings = append(c.Warnings, fmt.Sprintf("%s: no node answers for frontend %s: %s is %s", h.Name, name, servers[0].Name, servers[0]))
		}
	}
}

// MissedVIPText describes a balancer of gatekeeper.Found.MissedVIP.
func MissedVIPText(name string) string {
	return name + ": its keepalived lacks the VIP of the other balancers, so it could not take over"
}

// missedVIP says nothing while a run has the lock: it changes the balancers one at a time.
func (c *evaluation) missedVIP() {
	for _, name := range c.st.Found.MissedVIP {
		if len(c.st.Running) == 0 && !c.st.OutOfService(name) {
			c.problem("%s", MissedVIPText(name))
		}
	}
}
