package judge

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// Unreadable are the stored objects of one resource that API servers cannot read.
type Unreadable struct {
	Resource string
	Keys     []string // in etcd, as far as they are known
	Why      string   // in the words of an API server; "" if all still read them
	Masters  []string // that cannot read them
	Readers  []string // that can, and could after a restart
	// Many means that Keys are only examples, and NeedsPlugin that a KMS plugin fails.
	Many, NeedsPlugin bool
	Stuck             bool // no API server says why yet
	// Cured are those of Masters whose files have the key by now.
	Cured []string
}

func (u Unreadable) String() string {
	what := cmp.Or(strings.Join(u.Keys, ", "), "the stored "+u.Resource)
	if u.Many {
		what += " and more"
	}
	switch {
	case u.Why == "":
		return "the keys in the files of " + strings.Join(u.Masters, ", ") + " do not decrypt " + what + ", so a restart would end the API there"
	case u.Stuck && len(u.Keys) == 0:
		return apiServers(u.Masters) + " stopped following the changes of " + what + ", and may not get ready after a restart"
	case len(u.Cured) == len(u.Masters):
		return apiServers(u.Masters) + " cannot read " + what + " before a restart loads the changed keys"
	}
	return apiServers(u.Masters) + " cannot read " + what + ", and would not get ready after a restart"
}

func apiServers(masters []string) string {
	if len(masters) == 1 {
		return "the API server of " + masters[0]
	}
	return "the API servers of " + strings.Join(masters, ", ")
}

// speaksForCluster is false for a master that is out of service, or has the data of another cluster.
func (c *evaluation) speaksForCluster(master string) bool {
	return !c.st.OutOfService(master) && !slices.Contains(c.st.Quorum.Outvoted(), master)
}

// mayLoseEtcd reports whether a master's member is down, or a run may have restarted it. The caches of its
// API server then fall behind, and return one by one.
func (c *evaluation) mayLoseEtcd(master string) bool {
	m, listed := c.st.Member(master)
	return len(c.st.Running) > 0 || listed && !m.Healthy
}

func (c *evaluation) storage() {
	byResource, secrets := map[string]*Unreadable{}, []string{}
	of := func(resource, master string) *Unreadable {
		if byResource[resource] == nil {
			byResource[resource] = &Unreadable{Resource: resource}
		}
		u := byResource[resource]
		u.Masters = slices.Compact(append(u.Masters, master))
		return u
	}
	for _, h := range c.st.Hosts {
		seen, answered := c.st.Paths.Servers[h.Name]
		if !answered || !c.speaksForCluster(h.Name) {
			continue
		}
		for _, found := range seen.Unreadable {
			if found.Stuck && c.mayLoseEtcd(h.Name) {
				continue
			}
			u := of(found.Resource, h.Name)
			u.Why, u.Many, u.NeedsPlugin = found.Why, u.Many || found.Several && len(seen.Locked.Keys) < 2, u.NeedsPlugin || found.NeedsPlugin
			u.Stuck = found.Stuck
			if found.Key != "" {
				u.Keys = append(u.Keys, found.Key)
			}
			if found.Resource == "secrets" && h.Keys.Changed && seen.Opens {
				u.Cured = append(u.Cured, h.Name)
			}
		}
		if len(seen.Locked.Keys) > 0 {
			u := of("secrets", h.Name)
			u.Keys, u.Many = append(u.Keys, seen.Locked.Keys...), u.Many || seen.Locked.Many
		} else if !seen.FailsOnSecrets() && h.APIServer == facts.OK {
			secrets = append(secrets, h.Name)
		}
	}
	for _, resource := range slices.Sorted(maps.Keys(byResource)) {
		u := *byResource[resource]
		u.Keys = slices.Compact(slices.Sorted(slices.Values(u.Keys)))
		if resource == "secrets" {
			u.Readers = secrets
		}
		c.Unreadable = append(c.Unreadable, u)
		c.problem("%s", u)
	}
}

// CallText says who does not reach whom, and why.
func CallText(f facts.FailedCall) string {
	return apiServers(f.From) + " cannot call " + strings.TrimSpace(string(f.Callee)+" "+f.Name) + ": " + f.Why
}

// calls are not judged during a run, which restarts what the API servers call.
func (c *evaluation) calls() {
	if len(c.st.Running) > 0 || c.st.LockedOut {
		return
	}
	for _, f := range c.st.Paths.Failed {
		f.From = slices.DeleteFunc(slices.Clone(f.From), func(master string) bool { return !c.speaksForCluster(master) })
		switch {
		case len(f.From) == 0, f.Callee == facts.KubeletAPI && !c.runsKubelet(f.Name):
		case f.Webhook.FailsOpen() && !f.Hangs:
			c.warn("%s; requests pass without it", CallText(f))
		default:
			c.FailedCalls = append(c.FailedCalls, f)
			c.problem("%s", CallText(f))
		}
	}
	if err := c.st.Paths.Err; err != nil {
		c.problem("could not check all that the API servers read and call: %s", facts.StatusText(err))
	}
	for _, s := range c.st.Paths.Stalls {
		c.Stalls = append(c.Stalls, s)
		c.problem("%s", StallText(s))
	}
}

// StallText names the leader and the work that it has left.
func StallText(s facts.Stall) string {
	return s.Master + ": " + s.Component + " leads, but has not looked at " + s.Work + " for minutes"
}

// runsKubelet is false if the host has a problem of its own, which says more.
func (c *evaluation) runsKubelet(name string) bool {
	return !c.st.OutOfService(name) && slices.ContainsFunc(c.st.Hosts, func(h facts.Host) bool {
		return h.Name == name && h.SSH == facts.OK && h.Kubelet == facts.OK
	})
}

func (c *evaluation) paths() {
	c.storage()
	c.agreement()
	c.calls()
}
