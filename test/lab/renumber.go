package lab

import (
	"context"
	"fmt"
	"strings"
)

// OtherNetwork is where Renumber can take hosts. It is the router's network too, so a test has only one of them.
const OtherNetwork = routedNetwork

// addressFile has the address that a host takes at its boot, in place of that in hosts.yaml.
const addressFile = "/etc/ha-lab-address"

const renumberUnit = `[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip -4 address flush dev eth0
ExecStart=ip address add %s/24 dev eth0
ExecStart=ip route replace default via %s
[Install]
WantedBy=sysinit.target
`

// Renumber gives a host another address from its next boot on, until Recreate. It keeps its SSH key.
func (l *Lab) Renumber(ctx context.Context, host, address string) error {
	const unit = "ha-lab-address.service"
	gateway := address[:strings.LastIndex(address, ".")] + ".1"
	if _, err := Run(ctx, "ip", "address", "replace", gateway+"/24", "dev", l.Bridge); err != nil {
		return err
	}
	if err := l.Send(ctx, host, "/etc/systemd/system/"+unit, strings.NewReader(fmt.Sprintf(renumberUnit, address, gateway))); err != nil {
		return err
	}
	_, err := l.Exec(ctx, host, "sh", "-c", `systemctl enable "$0" && printf %s "$1" >`+addressFile, unit, address)
	return err
}

// LeaveOtherNetwork takes this machine out of OtherNetwork.
func (l *Lab) LeaveOtherNetwork(ctx context.Context) error {
	_, err := Run(ctx, "ip", "address", "flush", "dev", l.Bridge, "to", OtherNetwork+"0/24")
	return err
}
