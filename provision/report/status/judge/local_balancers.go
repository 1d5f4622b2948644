package judge

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// localFault is one fault of local balancers. Hundreds of nodes may share it.
type localFault struct {
	what   string // completes "the local balancer ..."
	Master string // that it is about
	Stale  bool   // apply fixes it
}

// SharedFault is a fault of local balancers, with the nodes that have it.
type SharedFault struct {
	localFault
	Nodes []string
}

// String names the first few nodes.
func (f SharedFault) String() string {
	const most = 5
	names := strings.Join(f.Nodes[:min(most, len(f.Nodes))], ", ")
	if len(f.Nodes) > most {
		names += fmt.Sprintf(" and %d more", len(f.Nodes)-most)
	}
	return names + ": the local balancer " + f.what
}

// localFaults returns each fault once, with the nodes that have it.
func (c *evaluation) localFaults() (all []SharedFault) {
	for _, h := range c.st.Hosts {
		if !h.LocalBalancer || h.Backend == nil || c.st.OutOfService(h.Name) {
			continue
		}
		for _, f := range c.faultsOf(*h.Backend) {
			i := slices.IndexFunc(all, func(known SharedFault) bool { return known.localFault == f })
			if i < 0 {
				i, all = len(all), append(all, SharedFault{localFault: f})
			}
			all[i].Nodes = append(all[i].Nodes, h.Name)
		}
	}
	return all
}

func (c *evaluation) faultsOf(v haproxy.View) (all []localFault) {
	const stale = "has a stale list of masters: "
	for _, s := range v.Servers {
		if !c.st.IsMaster(s.Name) {
			all = append(all, localFault{stale + "it has " + s.Name + ", which the inventory lacks", s.Name, true})
		}
	}
	for _, master := range c.st.Hosts {
		if master.Role != inventory.RoleControlPlane || c.st.OutOfService(master.Name) {
			continue
		}
		f := localFault{Master: master.Name, Stale: true}
		switch s, listed := v.Server(master.Name); {
		case !listed:
			f.what = stale + "it lacks " + master.Name
		case s.Address != master.Address:
			f.what = stale + "it has " + master.Name + " at " + s.Address
		case s.State == haproxy.Up:
			continue
		case strings.HasPrefix(s.Check, "L6RSP") && master.APIServer == facts.OK: // a failed TLS handshake
			f.what = "does not trust the certificate of " + master.Name + ", so it may have a former CA"
		default:
			f.what, f.Stale = fmt.Sprintf("has %s %s", master.Name, s.State), false
		}
		all = append(all, f)
	}
	return all
}

// localBalancers reports what is wrong with the servers of the local balancers.
func (c *evaluation) localBalancers() {
	c.LocalFaults = c.localFaults()
	for _, f := range c.LocalFaults {
		if f.Stale {
			c.problem("%s; `%s` updates it", f, facts.Apply)
		} else {
			c.problem("%s; if its API server is healthy, `%s` checks the network between them", f, facts.Preflight)
		}
	}
}
