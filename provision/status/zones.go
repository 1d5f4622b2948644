package status

import "github.com/ha-install/ha-install/provision/quorum"

// zones warns of each zone that must not fail. Without quorum there is nothing left to lose.
func (c *evaluation) zones() {
	zoneOf := map[string]string{}
	var balancers []string
	for _, h := range c.st.Hosts {
		if h.Zone != "" {
			zoneOf[h.Name] = h.Zone
		}
		if h.Units["haproxy"] == OK && h.Units["keepalived"] == OK {
			balancers = append(balancers, h.Name)
		}
	}
	if c.st.Zones = nil; c.st.Quorum.State.HasQuorum() {
		c.st.Zones = quorum.ProjectZones(c.st.Quorum, zoneOf, balancers)
	}
	for _, z := range c.st.Zones.Critical() {
		c.warn("%s", z)
	}
}
