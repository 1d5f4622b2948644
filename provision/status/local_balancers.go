package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/haproxy"
)

// localFault is one fault of local balancers. Hundreds of nodes may share it.
type localFault struct {
	what   string // completes "the local balancer ..."
	master string // that it is about
	stale  bool   // apply fixes it
}

type sharedFault struct {
	localFault
	nodes []string
}

// String names the first few nodes.
func (f sharedFault) String() string {
	const most = 5
	names := strings.Join(f.nodes[:min(most, len(f.nodes))], ", ")
	if len(f.nodes) > most {
		names += fmt.Sprintf(" and %d more", len(f.nodes)-most)
	}
	return names + ": the local balancer " + f.what
}

// localFaults returns each fault once, with the nodes that have it.
func (c *evaluation) localFaults() (all []sharedFault) {
	for _, h := range c.st.Hosts {
		if !h.LocalBalancer || h.Backend == nil || c.outOfService(h.Name) {
			continue
		}
		for _, f := range c.faultsOf(*h.Backend) {
			i := slices.IndexFunc(all, func(known sharedFault) bool { return known.localFault == f })
			if i < 0 {
				i, all = len(all), append(all, sharedFault{localFault: f})
			}
			all[i].nodes = append(all[i].nodes, h.Name)
		}
	}
	return all
}

func (c *evaluation) faultsOf(v haproxy.View) (all []localFault) {
	const stale = "has a stale list of masters: "
	for _, s := range v.Servers {
		if !c.isMaster(s.Name) {
			all = append(all, localFault{stale + "it has " + s.Name + ", which the inventory lacks", s.Name, true})
		}
	}
	for _, master := range c.st.Hosts {
		if master.Role != inventory.RoleControlPlane || c.outOfService(master.Name) {
			continue
		}
		f := localFault{master: master.Name, stale: true}
		switch s, listed := v.Server(master.Name); {
		case !listed:
			f.what = stale + "it lacks " + master.Name
		case s.Address != master.address:
			f.what = stale + "it has " + master.Name + " at " + s.Address
		case s.State == haproxy.Up:
			continue
		case strings.HasPrefix(s.Check, "L6RSP") && master.APIServer == OK: // a failed TLS handshake
			f.what = "does not trust the certificate of " + master.Name + ", so it may have a former CA"
		default:
			f.what, f.stale = fmt.Sprintf("has %s %s", master.Name, s.State), false
		}
		all = append(all, f)
	}
	return all
}

// localBalancers reports what is wrong with the servers of the local balancers.
func (c *evaluation) localBalancers() {
	for _, f := range c.localFaults() {
		if f.stale {
			c.problem("%s; `%s` updates it", f, applyCommand)
		} else {
			c.problem("%s; if its API server is healthy, `%s` checks the network between them", f, preflightCommand)
		}
	}
}

func (f sharedFault) cause(kind string) Cause {
	cause := Cause{Kind: kind, Component: "haproxy", Text: f.String()}
	if len(f.nodes) == 1 {
		cause.Host = f.nodes[0]
	}
	return cause
}

// staleBalancerCauses returns the first fault that apply fixes. A master that does not work is a
// cause of its own: recover leaves it out on purpose.
func (c *evaluation) staleBalancerCauses() []Cause {
	for _, f := range c.localFaults() {
		if f.stale && (c.servesAPI(f.master) || !c.isMaster(f.master)) {
			return []Cause{f.cause("backend").fixedBy(applyCommand)}
		}
	}
	for _, h := range c.st.Hosts {
		if h.LocalBalancer && !c.outOfService(h.Name) && h.Units["haproxy"] == OK && h.BackendErr != "" && h.BackendErr != noAnswerInTime {
			return []Cause{Cause{Kind: "backend", Host: h.Name, Component: "haproxy", Text: h.Name + ": HAProxy runs, but not as the local balancer"}.fixedBy(applyCommand)}
		}
	}
	return nil
}

// cutOffBalancerCauses are the API servers that work, but not for some nodes.
func (c *evaluation) cutOffBalancerCauses() (all []Cause) {
	for _, f := range c.localFaults() {
		if !f.stale && c.servesAPI(f.master) {
			cause := f.cause("network")
			cause.Text += ", although its API server works"
			all = append(all, cause.shownBy(preflightCommand, "If the API server has just started, wait a few seconds. Otherwise let port 6443 pass between them."))
		}
	}
	return all
}
