package templates

import (
	"bytes"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/timing"
)

// The further proxies of a local balancer.
const (
	HAProxyReachProbe = "master-reachable"
	HAProxyAgent      = "local-agent"
)

// agentHost is a second loopback address, so that a local balancer needs only one port.
const agentHost = "127.0.0.2"

// localView describes the TCP checks of a local balancer, and the agent that reports them.
type localView struct {
	Backend, Agent, AgentHost        string
	AgentPort, ReadyChecksToFail     int
	Interval, Timeout, AgentInterval time.Duration
	Many                             bool // so many nodes ask for /readyz that each does so rarely
}

func localBalancerFiles(c *inventory.Cluster, h inventory.Host, b Balancer) ([]File, error) {
	view := haproxyView(c)
	view.Bind, view.Other = c.Spec.Endpoint.Address(), otherEndpoint(c, h, "")
	view.Local = &localView{
		Backend: HAProxyReachProbe, Agent: HAProxyAgent, AgentHost: agentHost, AgentPort: c.Spec.Endpoint.Port, ReadyChecksToFail: timing.LocalChecksToFail,
		Interval: timing.CheckInterval, Timeout: timing.LocalReachTimeout, AgentInterval: timing.LocalAgentInterval,
	}
	if view.Local.Many = len(c.Nodes()) > timing.LocalFewNodes; view.Local.Many {
		view.CheckInterval, view.DownInterval = timing.LocalReadyInterval, timing.LocalDownInterval
	}
	haproxy, err := render("haproxy.cfg.tmpl", view)
	if err != nil {
		return nil, err
	}
	return []File{
		{Path: HAProxyCAPath, Mode: 0o644, Content: b.CAPEM},
		{Path: HAProxyConfigPath, Mode: 0o644, Content: haproxy},
		embedded("restart-always.conf", haproxyDropIn),
	}, nil
}

// HAProxyOf reports whether ha-install wrote a haproxy.cfg for this cluster, and whether that is a
// local balancer at the cluster's endpoint.
func HAProxyOf(c *inventory.Cluster, config []byte) (ours, local bool) {
	ours = bytes.HasPrefix(config, []byte("# Written by ha-install for cluster "+c.Metadata.Name+".\n"))
	return ours, ours && bytes.Contains(config, []byte("\n    bind "+c.Spec.Endpoint.Address()+"\n"))
}
