package templates

import (
	"cmp"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"github.com/ha-install/ha-install/inventory"
)

// OtherEndpointMark ends the lines by which a balancer serves a second endpoint, while the cluster's
// is being changed. It tells them from lines that somebody has added.
const OtherEndpointMark = "# until migrate endpoint --finish"

// otherView is what a balancer does for the second endpoint.
type otherView struct {
	Bind, Interface, Mark string
	VIPs                  []netip.Addr
}

// otherEndpoint returns what h, whose balancer c describes, adds for the second endpoint.
func otherEndpoint(c *inventory.Cluster, h inventory.Host, link string) (v otherView) {
	other := c.Former()
	if other == nil {
		return v
	}
	v.Mark = OtherEndpointMark
	lb, port := other.Spec.LoadBalancer, other.Spec.Endpoint.Port
	// On a master, the API server itself answers at its port of any VIP.
	served := port == c.Spec.Endpoint.Port || port == APIServerPort && h.Role == inventory.RoleControlPlane
	if other.HasLocalBalancer(h) && !served {
		v.Bind = other.Spec.Endpoint.Address()
	}
	if lb.VIP == "" || c.BalancesLocally() {
		return v
	}
	if !served {
		v.Bind = bind(c, port)
	}
	v.VIPs, v.Interface = lb.VIPsBeyond(c.Spec.LoadBalancer), cmp.Or(lb.Interface, link)
	return v
}

var keepalivedSettings = regexp.MustCompile(`(?s)\n +interface (\S+)\n +virtual_router_id (\d+)\n.*\n +virtual_ipaddress \{\n +([^/\s]+)\S* dev (\S+)\n`)

// IPv6VIPMark ends the lines for spec.loadBalancer.ipv6VIP. See OtherEndpointMark.
const IPv6VIPMark = "# ipv6VIP"

var keepalivedIPv6VIP = regexp.MustCompile(`(\S+)/128 dev \S+ ` + IPv6VIPMark)

// KeepalivedSettings returns the VIPs, router ID and interface that a KeepalivedFile was made from.
// They are empty if it does not have the usual form.
func KeepalivedSettings(content []byte) (lb inventory.LoadBalancer) {
	m := keepalivedSettings.FindStringSubmatch(string(content))
	if m == nil {
		return lb
	}
	lb.VIP = m[3]
	if second := keepalivedIPv6VIP.FindSubmatch(content); second != nil {
		lb.IPv6VIP = string(second[1])
	}
	lb.VirtualRouterID, _ = strconv.Atoi(m[2]) // the pattern has only digits there
	if m[4] != m[1] {
		lb.Interface = m[4]
	}
	return lb
}

// FrontendsIn returns the names of the inventory's frontends in a haproxy.cfg.
func FrontendsIn(config []byte) (names []string) {
	for line := range strings.Lines(string(config)) {
		if name, is := strings.CutPrefix(line, "listen "+FrontendPrefix); is {
			names = append(names, strings.TrimSpace(name))
		}
	}
	return names
}
