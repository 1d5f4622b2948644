package system

import (
	"context"
	"fmt"
	"strings"

	"github.com/ha-install/ha-install/provision/remote/host"
)

func addressesOf(ctx context.Context, h host.Reader, ip string) ([]byte, error) {
	return h.Query(ctx, "ip", "-oneline", "address", "show", "to", ip)
}

// HoldsAddress reports whether ip is currently assigned to the host.
func HoldsAddress(ctx context.Context, h host.Reader, ip string) (bool, error) {
	out, err := addressesOf(ctx, h, ip)
	return len(out) > 0, err
}

// InterfaceOf finds the network interface that holds an address.
func InterfaceOf(ctx context.Context, h host.Reader, ip string) (string, error) {
	out, err := addressesOf(ctx, h, ip)
	if err != nil {
		return "", err
	}
	// "2: eth0    inet 198.51.100.11/24 ..."
	if fields := strings.Fields(string(out)); len(fields) > 1 {
		name, _, _ := strings.Cut(fields[1], "@")
		return name, nil
	}
	return "", fmt.Errorf("no interface holds %s; set spec.loadBalancer.interface", ip)
}
