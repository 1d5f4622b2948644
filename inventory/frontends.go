package inventory

import (
	"cmp"
	"fmt"
	"slices"
)

// Frontend is a TCP port that the balancers forward to nodes.
type Frontend struct {
	// The frontend's name, a DNS label such as https.
	Name string `json:"name"`
	// The port on which the balancers listen.
	Port int `json:"port"`
	// The port on the nodes, such as a NodePort. Default: the same as port.
	TargetPort int `json:"targetPort,omitempty"`
	// The names of the nodes that get the connections. Default: all workers, or the masters if there is no
	// worker.
	Hosts []string `json:"hosts,omitempty"`
	// Whether to tell the nodes each client's address, with version 2 of the PROXY protocol. Default:
	// false.
	ProxyProtocol bool `json:"proxyProtocol,omitempty"`
	// How many clients the frontend serves at a time. The limit keeps them from crowding out the API's
	// clients. Default: 2000.
	MaxConnections int `json:"maxConnections,omitempty"`
}

// BalancerHealthPort answers on a balancer's loopback: "/ready" is 200 while at least one
// API server is up, 503 otherwise.
const BalancerHealthPort = 9443

const (
	defaultFrontendConnections = 2000
	// mostFrontendConnections keeps HAProxy, with two files for each, below systemd's limit of 524288.
	mostFrontendConnections = 200_000
)

// NodePort returns the port on the nodes.
func (f Frontend) NodePort() int { return cmp.Or(f.TargetPort, f.Port) }

// Connections returns how many clients the frontend serves at a time.
func (f Frontend) Connections() int { return cmp.Or(f.MaxConnections, defaultFrontendConnections) }

// Targets returns the nodes that get a frontend's connections.
func (c *Cluster) Targets(f Frontend) []Host {
	switch {
	case len(f.Hosts) > 0:
		return slices.DeleteFunc(c.Nodes(), func(h Host) bool { return !slices.Contains(f.Hosts, h.Name) })
	case len(c.Workers()) > 0:
		return c.Workers()
	}
	return c.ControlPlanes()
}

func (v *validator) frontends() {
	names, connections := map[string]string{}, 0
	ports := map[int]string{v.c.Spec.Endpoint.Port: "the API's endpoint", BalancerHealthPort: "the balancer's health check"}
	for i, f := range v.c.Spec.LoadBalancer.Frontends {
		at := fmt.Sprintf("spec.loadBalancer.frontends[%d]", i)
		if v.required(at+".name", f.Name, "want a name such as https") {
			if v.label(at+".name", f.Name); names[f.Name] != "" {
				v.err(at+".name", "the same as "+v.line(names[f.Name]), "give each frontend its own name")
			}
			names[f.Name] = at + ".name"
		}
		v.frontendPorts(at, f, ports)
		v.frontendHosts(at, f)
		if connections += f.Connections(); v.Given(at+".maxConnections") && (f.MaxConnections < 1 || connections > mostFrontendConnections) {
			v.err(at+".maxConnections", fmt.Sprintf("%d is out of range", f.MaxConnections),
				fmt.Sprintf("want 1 or more, and at most %d for all frontends together", mostFrontendConnections))
		}
	}
}

// frontendPorts checks a frontend's ports, and adds its own to taken.
func (v *validator) frontendPorts(at string, f Frontend, taken map[int]string) {
	v.port(at+".port", f.Port)
	v.port(at+".targetPort", f.TargetPort)
	holder := taken[f.Port]
	if v.c.Spec.LoadBalancer.Mode == BalancerMasters {
		holder = cmp.Or(holder, masterPorts[f.Port])
	}
	switch {
	case !v.Given(at + ".port"):
		v.err(at+".port", "missing", "want the port on the balancers, such as 443")
	case holder != "":
		v.err(at+".port", fmt.Sprintf("%d is taken by %s", f.Port, holder), "choose another port")
	case f.NodePort() == f.Port && slices.ContainsFunc(v.c.Targets(f), v.c.Balances):
		v.err(at+".targetPort", "HAProxy runs on these nodes too, so it would connect to itself", "set targetPort to another port, such as a NodePort")
	}
	taken[f.Port] = v.line(at)
}

func (v *validator) frontendHosts(at string, f Frontend) {
	for i, name := range f.Hosts {
		if h, listed := v.c.HostByName(name); !listed || h.Role == RoleLoadBalancer {
			v.err(fmt.Sprintf("%s.hosts[%d]", at, i), fmt.Sprintf("the inventory has no node %q%s", name, v.c.SuggestHost(name)),
				"want the name of a worker or a control plane host")
		}
	}
}
