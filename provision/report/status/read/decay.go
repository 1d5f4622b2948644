package read

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/ha-install/ha-install/provision/machine/declared"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/decay"
)

// findDecay judges the nodes whose daemons work, once the hosts have answered. It does not wait for the lookups,
// which take all their time on just those nodes.
func (a apiState) findDecay(ctx context.Context, s *session.Session, st *facts.Cluster, hosts *sync.WaitGroup) {
	pending, unread := decay.ReadPending(ctx, a.client)
	for _, p := range a.proxies { // a runtime that has forgotten its sandboxes leaves no pod pending
		pending = append(pending, *p)
	}
	hosts.Wait()
	r := decay.Reading{Nodes: a.nodes, Pending: pending, Hosts: map[string]declared.Live{}}
	for i := range st.Hosts {
		if h := &st.Hosts[i]; h.Kubelet == facts.OK && h.Containerd == facts.OK && !h.Live.Now.IsZero() {
			r.Hosts[h.Name] = h.Live
		}
	}
	found, err := decay.Find(ctx, s, a.client, r)
	st.DecayErr = cmp.Or(unread, err)
	for i := range st.Hosts {
		st.Hosts[i].Decay = found[st.Hosts[i].Name]
	}
}

// excuseDecay drops what an operation may explain, since it restarts pods and changes networks on purpose.
func excuseDecay(st *facts.Cluster) {
	unfinished := slices.ContainsFunc(st.Found.Findings, func(f gatekeeper.Finding) bool { return f.State < gatekeeper.Reboot })
	busy := unfinished || len(st.Running) > 0
	if busy {
		st.DecayErr = nil
	}
	for i := range st.Hosts {
		if h := &st.Hosts[i]; busy || h.Containerd != facts.OK || st.OutOfService(h.Name) {
			h.Decay = decay.Finding{}
		}
	}
}

// markDeadRuntimes finds a containerd that runs without its plugins, as it does with a damaged database. ctr shows
// that at once, and the kubelet reports it half a minute later.
func markDeadRuntimes(st *facts.Cluster) {
	for i := range st.Hosts {
		h := &st.Hosts[i]
		refusesCtr := slices.ContainsFunc(h.Unchecked, func(text string) bool { return strings.Contains(text, "unknown service containerd.") })
		if h.Containerd == facts.OK && (refusesCtr || strings.Contains(h.Node, "container runtime is down")) {
			h.Containerd = "it serves no containers"
		}
	}
}
