package sim

import (
	"net"
	"slices"
	"strings"
)

// FollowEndpoints routes connections by the running balancers, as Endpoints does, in a world whose hosts
// may be dead. A change is then at fault only if it takes the endpoint from a node that had it.
func (w *World) FollowEndpoints() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.Endpoints, w.served = []string{}, map[string]bool{}
	w.inspectServed("")
}

// inspectServed accepts the losses if act is "", and that of a former endpoint which an older disk has brought back.
func (w *World) inspectServed(act string) {
	up := w.up()
	for _, h := range w.sorted() {
		server, is := h.endpointIn(up)
		if !is && server != "" && w.served[h.name] && act != "" && !w.MayLoseQuorum && !w.MayLoseEndpoint && len(up) > 0 && !h.usesOlderServer() {
			w.accuse("%s took the endpoint %s away from %s", act, server, h.name)
		}
		w.served[h.name] = is
	}
}

// endpointIn returns the server of a running Node's kubelet, or "", and whether one of the API servers
// answers there under that name.
func (h *Host) endpointIn(up []*Host) (server string, served bool) {
	m := h.w.servers.of(h.Files["/etc/kubernetes/kubelet.conf"], serverLine.FindSubmatch)
	if m == nil || h.off || !h.active("kubelet.service") || h.w.API.Peek("nodes", "", h.name) == nil {
		return "", false
	}
	if _, master := h.Files[etcdManifest]; master && h.running() == nil { // it is leaving, or restarts
		return "", false
	}
	server = string(m[1])
	ip, port, _ := net.SplitHostPort(server) // an invalid one is not served
	balancer := h.balancerAt(ip, port)
	return server, slices.ContainsFunc(up, func(api *Host) bool {
		reached := h.w.Outside != nil || port == "6443" && slices.Contains(api.vips(), ip) || balancer != nil && slices.Contains(balancer.backends(), api)
		return reached && api.named(ip)
	})
}

// Faults says why a cluster of these masters is not whole, by what the simulator knows.
func (w *World) Faults(masters []string) (all []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	voting, voters := w.connectedVoters()
	if len(voting) != voters || voters != len(masters) || len(w.etcd.members) != voters {
		all = append(all, "the members are "+strings.Join(w.etcd.votes(), ", ")+", and not all vote or are listed")
	}
	up := w.up()
	for _, name := range masters {
		if !slices.Contains(up, w.hosts[name]) || w.out(name) {
			all = append(all, name+" serves no client")
		}
	}
	for _, h := range w.sorted() {
		if server, served := h.endpointIn(up); server != "" && !served {
			all = append(all, h.name+" does not reach "+server)
		}
	}
	if hasCilium(w.API) && w.API.Peek("daemonsets", flannelName, flannelName) != nil {
		all = append(all, "it has two pod networks")
	}
	return all
}

// MostRecent returns the hosts with power whose data lacks the fewest writes.
func (w *World) MostRecent() (names []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := slices.DeleteFunc(w.sorted(), func(h *Host) bool {
		m := h.owner()
		return h.off || m == nil || m.learner
	})
	for _, h := range all {
		if !slices.ContainsFunc(all, func(other *Host) bool { return other.Lags < h.Lags }) {
			names = append(names, h.name)
		}
	}
	return names
}

// Kill ends the installer as kill -9 does. Only the function given to Watch may call it.
func (w *World) Kill() {
	w.dead = true
	w.stop()
}

// Stepping reports whether a detached step runs on any host.
func (w *World) Stepping() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.sorted(), func(h *Host) bool { return len(h.steps) > 0 })
}

// Off reports whether the host has no power.
func (h *Host) Off() bool { return h.is(func() bool { return h.off }) }
