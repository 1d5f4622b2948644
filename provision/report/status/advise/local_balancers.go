package advise

import (
	"slices"

	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/judge"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/templates"
)

func localCause(f judge.SharedFault, kind string) facts.Cause {
	cause := facts.Cause{Kind: kind, Component: "haproxy", Text: f.String()}
	if len(f.Nodes) == 1 {
		cause.Host = f.Nodes[0]
	}
	return cause
}

// staleBalancerCauses returns the first fault that apply fixes. A master that does not work is a
// cause of its own: recover leaves it out on purpose.
func (c *diagnosis) staleBalancerCauses() []facts.Cause {
	for _, f := range c.verdict.LocalFaults {
		if f.Stale && (c.servesAPI(f.Master) || !c.st.IsMaster(f.Master)) {
			return []facts.Cause{localCause(f, "backend").FixedBy(facts.Apply)}
		}
	}
	for _, h := range c.st.Hosts {
		if c.st.OutOfService(h.Name) || h.Units["haproxy"] != facts.OK || h.BackendErr == "" || h.BackendErr == facts.NoAnswerInTime {
			continue
		}
		cause := facts.Cause{Kind: "backend", Host: h.Name, Component: "haproxy"}.FixedBy(facts.Apply)
		if h.LocalBalancer {
			cause.Text = h.Name + ": HAProxy runs, but not as the local balancer"
			return []facts.Cause{cause}
		}
		if slices.ContainsFunc(h.Gaps, func(g declared.Gap) bool { return g.Name == templates.HAProxyConfigPath }) {
			cause.Text = h.Name + ": HAProxy runs, but not with the cluster's configuration"
			return []facts.Cause{cause}
		}
	}
	for _, name := range c.st.Found.MissedVIP {
		if !c.st.IsMaster(name) && !c.st.OutOfService(name) { // a master has missed more, and its own cause says so
			return []facts.Cause{facts.Cause{Kind: "backend", Host: name, Component: "keepalived", Text: judge.MissedVIPText(name)}.FixedBy(facts.Apply)}
		}
	}
	return c.undrainableCauses()
}

// undrainableCauses is a working master that a balancer lacks, while an operation is unfinished that would drain it.
func (c *diagnosis) undrainableCauses() []facts.Cause {
	if len(c.interruptedCause()) == 0 || c.st.Found.Has(gatekeeper.EndpointChange) {
		return nil
	}
	for _, h := range c.st.Hosts {
		if h.Backend == nil || h.LocalBalancer || c.st.OutOfService(h.Name) {
			continue
		}
		for _, master := range c.st.Hosts {
			if _, there := h.Backend.Server(master.Name); !there && c.servesAPI(master.Name) {
				return []facts.Cause{lacksBackend(h, master.Name)}
			}
		}
	}
	return nil
}

func lacksBackend(h facts.Host, master string) facts.Cause {
	return facts.Cause{Kind: "backend", Host: h.Name, Component: "haproxy", Text: h.Name + ": HAProxy lacks the backend " + master}.FixedBy(facts.Apply)
}

// cutOffBalancerCauses are the API servers that work, but not for some nodes.
func (c *diagnosis) cutOffBalancerCauses() (all []facts.Cause) {
	for _, f := range c.verdict.LocalFaults {
		if !f.Stale && c.servesAPI(f.Master) {
			cause := localCause(f, "network")
			cause.Text += ", although its API server works"
			all = append(all, cause.ShownBy(facts.Preflight, "If the API server has just started, wait a few seconds. Otherwise let port 6443 pass between them."))
		}
	}
	return all
}
