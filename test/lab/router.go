package lab

import (
	"context"
	"fmt"
	"net"
	"strings"

	"golang.org/x/crypto/ssh"
)

// The router joins three subnets of a documentation network (RFC 5737). It is a network namespace
// with one port on the lab's bridge, so the machine's own routes and forwarding stay as they are.
const (
	routerNamespace = "ha-lab-router"
	routerPort      = tapPrefix + "router" // which Up leaves on the bridge
	routedNetwork   = "203.0.113."
	routedIPv6      = "2001:db8:3:"
	subnets         = 3
	subnetSize      = 64
)

// routerScript makes the router. $0 is its namespace, $1 its port, $2 the bridge; its addresses follow.
// The port's high MAC address keeps the bridge from adopting it. Redirects would let hosts bypass the router.
const routerScript = `port=$1 bridge=$2
shift 2
ip netns add "$0"
ip link add name "$port" address fe:ff:ff:ff:ff:fe type veth peer name eth0 netns "$0"
ip netns exec "$0" sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0
ip netns exec "$0" sysctl -qw net.ipv6.conf.all.forwarding=1 net.ipv6.conf.all.accept_dad=0 net.ipv6.conf.eth0.accept_dad=0
for address; do ip -n "$0" address add "$address" dev eth0; done
ip -n "$0" link set eth0 up
ip link set "$port" master "$bridge" up
`

// routedUnit gives a host its routed address at each boot.
const routedUnit = `[Unit]
Before=network.target haproxy.service kubelet.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip address replace %[1]s/26 dev eth0
ExecStart=ip route replace ` + routedNetwork + `0/24 via %[2]s src %[1]s
[Install]
WantedBy=multi-user.target
`

// routedIPv6Unit does the same for IPv6, whose routers always send redirects.
const routedIPv6Unit = `[Unit]
Before=network.target kubelet.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sysctl -qw net.ipv6.conf.eth0.accept_redirects=0
ExecStart=ip address replace %[1]s/64 dev eth0 nodad
ExecStart=ip route replace ` + routedIPv6 + `:/48 via %[2]s
[Install]
WantedBy=multi-user.target
`

// routed returns a host's address behind the router, and its gateway. cp-1, cp-2 and cp-3 are in
// different subnets.
func (h Host) routed() (address, gateway string) {
	last := int(net.ParseIP(h.Address).To4()[3])
	first := last % subnets * subnetSize
	return fmt.Sprint(routedNetwork, first+last), fmt.Sprint(routedNetwork, first+1)
}

func (h Host) routedByIPv6() (address, gateway string) {
	last := int(net.ParseIP(h.Address).To4()[3])
	subnet := ipv6Subnet(last % subnets)
	return fmt.Sprint(subnet, last), subnet + "1"
}

func ipv6Subnet(i int) string { return fmt.Sprint(routedIPv6, i+1, "::") }

// RoutedIPv6Address is the address that RouteIPv6 gives the host.
func (h Host) RoutedIPv6Address() string {
	address, _ := h.routedByIPv6()
	return address
}

// RoutedAddress is the address that Route gives the host.
func (h Host) RoutedAddress() string {
	address, _ := h.routed()
	return address
}

// StartRouter makes the router anew.
func (l *Lab) StartRouter(ctx context.Context) error {
	if err := l.StopRouter(ctx); err != nil {
		return err
	}
	argv := []string{"sh", "-ec", routerScript, routerNamespace, routerPort, l.Bridge}
	for i := range subnets {
		argv = append(argv, fmt.Sprint(routedNetwork, i*subnetSize+1, "/26"), ipv6Subnet(i)+"1/64")
	}
	if _, err := Run(ctx, argv...); err != nil {
		return fmt.Errorf("lab: make the router: %w", err)
	}
	return nil
}

// StopRouter removes the router, if there is one.
func (l *Lab) StopRouter(ctx context.Context) (err error) {
	if exists("/sys/class/net/" + routerPort) {
		_, err = Run(ctx, "ip", "link", "delete", routerPort)
	}
	if err == nil && exists("/run/netns/"+routerNamespace) {
		_, err = Run(ctx, "ip", "netns", "delete", routerNamespace)
	}
	if err != nil {
		return fmt.Errorf("lab: remove the router: %w", err)
	}
	return nil
}

// Route gives hosts a second address, from which they reach other subnets only through the
// router. It survives a reboot, but not Recreate. This machine keeps using their first address.
func (l *Lab) Route(ctx context.Context, hosts ...string) error {
	return l.route(ctx, "ha-lab-routed.service", routedUnit, Host.routed, hosts)
}

// RouteIPv6 is Route for IPv6.
func (l *Lab) RouteIPv6(ctx context.Context, hosts ...string) error {
	return l.route(ctx, "ha-lab-routed-ipv6.service", routedIPv6Unit, Host.routedByIPv6, hosts)
}

func (l *Lab) route(ctx context.Context, unit, text string, addresses func(Host) (string, string), hosts []string) error {
	for _, name := range hosts {
		h, err := l.Host(name)
		if err != nil {
			return err
		}
		address, gateway := addresses(h)
		if err := l.Send(ctx, name, "/etc/systemd/system/"+unit, strings.NewReader(fmt.Sprintf(text, address, gateway))); err != nil {
			return err
		}
		if _, err := l.Exec(ctx, name, "systemctl", "enable", "--now", unit); err != nil {
			return err
		}
	}
	return nil
}

// Tunnel logs in to a host, so that a client can dial from there. The caller closes it.
func (l *Lab) Tunnel(host string) (*ssh.Client, error) {
	h, err := l.Host(host)
	if err != nil {
		return nil, err
	}
	config, err := l.clientConfig()
	if err != nil {
		return nil, err
	}
	config.Timeout = l.BootLimit
	return ssh.Dial("tcp", net.JoinHostPort(h.Address, "22"), config)
}
