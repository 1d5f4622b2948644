package lab

import (
	"context"
	"fmt"
	"strings"
)

// The lab's IPv6 networks are part of the documentation network (RFC 3849). The bridge only passes
// their frames on: this machine has no address in them, except after OnlyIPv6.
const (
	ipv6Hosts    = "2001:db8:0:1::"
	IPv6Gateway  = ipv6Hosts + "1"
	IPv6VIP      = ipv6Hosts + "10"
	IPv6Pods     = "2001:db8:1::/56"
	IPv6Services = "2001:db8:2::/112"
)

// ipv6Unit gives a host two addresses at each boot. The kernel lists the later one first, so a
// program that does not ask the inventory takes the wrong one.
const ipv6Unit = `[Unit]
Before=network.target kubelet.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip address replace %[1]s/64 dev eth0 nodad
ExecStart=ip address replace %[1]s:bad/64 dev eth0 nodad
[Install]
WantedBy=multi-user.target
`

// IPv6Address is the address that AddIPv6 gives the host. It ends with the digits of its IPv4 address.
func (h Host) IPv6Address() string {
	return ipv6Hosts + h.Address[strings.LastIndex(h.Address, ".")+1:]
}

// AddIPv6 gives hosts their IPv6 addresses. They survive a reboot, but not Recreate.
func (l *Lab) AddIPv6(ctx context.Context, hosts ...string) error {
	for _, name := range hosts {
		h, err := l.Host(name)
		if err != nil {
			return err
		}
		if err := l.enableUnit(ctx, name, "ha-lab-ipv6.service", fmt.Sprintf(ipv6Unit, h.IPv6Address())); err != nil {
			return err
		}
	}
	return nil
}

// withoutIPv4 exists on a host after OnlyIPv6.
const withoutIPv4 = "/run/ha-lab-without-ipv4"

// OnlyIPv6 takes the hosts' IPv4 addresses away until their next boot. This machine reaches them over
// IPv6. Their default route has no gateway, so no packet leaves the lab. Without hosts, it only gives
// the bridge its address.
func (l *Lab) OnlyIPv6(ctx context.Context, hosts ...string) error {
	const onBridge = `sysctl -qw "net.ipv6.conf.$0.disable_ipv6=0" && ip address replace "$1" dev "$0" nodad`
	if _, err := Run(ctx, "sh", "-c", onBridge, l.Bridge, IPv6Gateway+"/64"); err != nil {
		return fmt.Errorf("lab: give the bridge an IPv6 address: %w", err)
	}
	if err := l.AddIPv6(ctx, hosts...); err != nil {
		return err
	}
	for _, name := range hosts {
		if _, err := l.Exec(ctx, name, "sh", "-c", "ip -4 address flush dev eth0 && ip -6 route replace default dev eth0 && touch "+withoutIPv4); err != nil {
			return err
		}
	}
	return nil
}

// Reach returns the address at which this machine reaches the host now.
func (l *Lab) Reach(ctx context.Context, h Host) string {
	if _, emulated := l.machine(h.Name); !emulated && l.Provider == providerLXC {
		if _, err := l.Exec(ctx, h.Name, "test", "-e", withoutIPv4); err == nil {
			return h.IPv6Address()
		}
		if address, err := l.Exec(ctx, h.Name, "cat", addressFile); err == nil {
			return string(address)
		}
	}
	return h.Address
}
