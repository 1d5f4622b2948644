package templates

import (
	"bytes"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/templates/timing"
)

// HAProxyAgent is the frontend of a local balancer's agent.
const HAProxyAgent = "local-agent"

// agentHost is a second loopback address, so that a local balancer needs only one port.
const agentHost = "127.0.0.2"

func localBalancerFiles(c *inventory.Cluster, h inventory.Host, b Balancer) ([]File, error) {
	view := haproxyView(c)
	view.Bind, view.Other = c.Spec.Endpoint.Address(), otherEndpoint(c, h, "")
	view.Agent = agent{HAProxyAgent, agentHost, c.Spec.Endpoint.Port, timing.AgentInterval}
	if !view.Rare && len(c.Nodes()) > timing.LocalFewNodes {
		view.Rare = true
		view.Ready.Interval, view.Ready.Retry, view.Ready.Failures = timing.LocalReadyInterval, timing.CheckRetry, timing.LocalChecksToFail
		view.DownInterval = timing.LocalDownInterval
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
