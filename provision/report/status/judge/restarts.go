package judge

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/provision/machine/diagnose"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// restarts warns of the components that work again. One that is still down has its cause.
func (c *evaluation) restarts() {
	type restarted struct{ host, text string }
	byComponent := map[string][]restarted{}
	for _, h := range c.st.Hosts {
		for _, r := range c.st.UnplannedRestarts(h) {
			if c.st.Symptom(h, diagnose.Component(r.Component)) == "" {
				text := fmt.Sprintf("%s restarted %s ago: %s", r.Component, max(c.st.At.Sub(r.At), 0).Round(time.Second), c.whyEnded(h, r))
				byComponent[r.Component] = append(byComponent[r.Component], restarted{h.Name, text})
			}
		}
	}
	for _, component := range slices.Sorted(maps.Keys(byComponent)) {
		all := byComponent[component]
		for _, r := range all[:min(len(all), facts.FewHosts)] {
			c.warn("%s: %s", r.host, r.text)
		}
		if more := len(all) - facts.FewHosts; more > 0 {
			c.warn("%s has also restarted on %d more hosts in the last hour", component, more)
		}
	}
}

// killed is the exit code of a container after SIGKILL.
const killed = 137

func (c *evaluation) whyEnded(h facts.Host, r facts.Restart) string {
	end := cmp.Or(h.Finding(diagnose.Component(r.Component)).LastEnd, &diagnose.End{})
	var why string
	switch {
	case r.OutOfMemory || end.OutOfMemory:
		return "the kernel killed it for lack of memory; " + h.Memory.Beside(r.MemoryLimit)
	case end.LostLease:
		why = "it lost its lease"
	case end.Words != "":
		why = `it ended with "` + end.Words + `"`
	case r.ExitCode == 0 || r.ExitCode == killed:
		why = "it was stopped, as when it fails its health checks"
	default:
		why = fmt.Sprint("it ended with exit code ", r.ExitCode)
	}
	hosts, longest := c.stallsAround(r.At)
	needsEtcd := diagnose.Component(r.Component).IsPod()
	if len(hosts) > 0 && needsEtcd || slices.Contains(hosts, h.Name) {
		why += fmt.Sprintf(", while etcd's disk stalled for %s on %s", longest.Round(time.Second), strings.Join(hosts, ", "))
	}
	return why
}

// afterStall covers a lease that expires, or the failed probes after which a kubelet stops a container.
const afterStall = 30 * time.Second

// stallsAround returns the masters whose disks stalled at that time, or just before.
func (c *evaluation) stallsAround(end time.Time) (hosts []string, longest time.Duration) {
	for _, h := range c.st.Hosts {
		var own time.Duration
		for _, s := range h.Finding(diagnose.Etcd).Stalls {
			if over := h.FromHost(s.Ended); !end.Before(over.Add(-s.Took)) && !end.After(over.Add(afterStall)) {
				own = max(own, s.Took)
			}
		}
		if own > 0 {
			hosts = append(hosts, h.Name)
			longest = max(longest, own)
		}
	}
	return hosts, longest
}
