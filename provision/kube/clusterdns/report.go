package clusterdns

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/base/units"
)

// Report is the result of a survey.
type Report struct {
	Service         string `json:"service,omitempty"` // its cluster IP
	PrefersSameNode bool   `json:"prefersSameNode"`
	Nodes           []Node `json:"nodes,omitempty"`
	Limit           string `json:"limit,omitempty"` // why not every pair of nodes was tried
	Err             string `json:"error,omitempty"` // why there was no survey
}

// Node is what one node's lookups found.
type Node struct {
	Name   string         `json:"name"`
	Pod    string         `json:"pod,omitempty"`      // its own DNS pod
	PodErr string         `json:"podError,omitempty"` // why that is not ready
	Took   *units.Seconds `json:"lookupSeconds,omitempty"`
	Err    string         `json:"error,omitempty"` // why the lookup failed
	Peers  []Peer         `json:"peers,omitempty"`
}

// Peer is another node whose DNS pod was asked.
type Peer struct {
	Name string `json:"name"`
	Err  string `json:"error,omitempty"`
	// IPv6Err is Err for the second family of a dual-stack cluster.
	IPv6Err string `json:"ipv6Error,omitempty"`

	ipv6Untried bool
}

// Unreached names the peers that did not answer.
func (n Node) Unreached() []string {
	var names []string
	for _, p := range n.Peers {
		if p.Err != "" {
			names = append(names, p.Name)
		}
	}
	return names
}

// UnreachedOverIPv6 names the peers that answered only over IPv4.
func (n Node) UnreachedOverIPv6() []string {
	var names []string
	for _, p := range n.Peers {
		if p.Err == "" && p.IPv6Err != "" {
			names = append(names, p.Name)
		}
	}
	return names
}

// Omit drops a node that is known to be down: lookups from it and at it add nothing.
func (r *Report) Omit(name string) {
	r.Nodes = slices.DeleteFunc(r.Nodes, func(n Node) bool { return n.Name == name })
	for i := range r.Nodes {
		r.Nodes[i].Peers = slices.DeleteFunc(r.Nodes[i].Peers, func(p Peer) bool { return p.Name == name })
	}
}

// Problems are what is broken now, a sentence each.
func (r *Report) Problems() []string {
	var problems []string
	if r.Err != "" {
		problems = append(problems, "DNS was not checked: "+r.Err)
	}
	for _, n := range r.Nodes {
		if n.PodErr != "" {
			problems = append(problems, fmt.Sprintf("%s: DNS pod %s: %s", n.Name, n.Pod, n.PodErr))
		}
		if n.Err != "" {
			problems = append(problems, fmt.Sprintf("%s: names do not resolve at %s: %s", n.Name, r.Service, n.Err))
		}
		if cut := n.Unreached(); len(cut) > 0 {
			problems = append(problems, fmt.Sprintf("%s: does not reach the pods on %s", n.Name, strings.Join(cut, ", ")))
		}
		if cut := n.UnreachedOverIPv6(); len(cut) > 0 {
			problems = append(problems, fmt.Sprintf("%s: does not reach the pods on %s over IPv6", n.Name, strings.Join(cut, ", ")))
		}
	}
	return problems
}

// Warnings are what will break when a node dies.
func (r *Report) Warnings() []string {
	const effect = ": lookups there fail when another node dies; run ha-install apply INVENTORY"
	var without []string
	for _, n := range r.Nodes {
		if n.Pod == "" {
			without = append(without, n.Name)
		}
	}
	switch {
	case len(without) > 0:
		return []string{"no DNS pod runs on " + strings.Join(without, ", ") + effect}
	case len(r.Nodes) > 1 && !r.PrefersSameNode:
		return []string{"the Service " + Service + " does not prefer the client's node" + effect}
	}
	return nil
}
