package judge

import (
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/report/status/facts"
)

// zones warns of each zone that must not fail. Without quorum there is nothing left to lose.
func (c *evaluation) zones() {
	zoneOf := map[string]string{}
	var balancers []string
	for _, h := range c.st.Hosts {
		if h.Zone != "" {
			zoneOf[h.Name] = h.Zone
		}
		if h.Units["haproxy"] == facts.OK && h.Units["keepalived"] == facts.OK {
			balancers = append(balancers, h.Name)
		}
	}
	if c.st.Quorum.State.HasQuorum() {
		c.Zones = quorum.ProjectZones(c.st.Quorum, zoneOf, balancers)
	}
	for _, z := range c.Zones.Critical() {
		c.warn("%s", z)
	}
}
