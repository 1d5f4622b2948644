package lab

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
)

// readyKernel prepares the shared kernel, which containers cannot do. If it fails, preflight
// reports what is missing.
func readyKernel(ctx context.Context, log io.Writer) {
	if _, err := exec.LookPath("modprobe"); err == nil {
		if _, err := Run(ctx, "modprobe", "--all", "--quiet", "overlay", "br_netfilter", "vxlan"); err != nil {
			fmt.Fprintln(log, "lab: load the hosts' kernel modules:", err)
		}
	}
	// Six kubelets and containerds under one user exceed the default of 128.
	const limit, enough = "/proc/sys/fs/inotify/max_user_instances", 1024
	text, err := os.ReadFile(limit)
	if has, e := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && e == nil && has < enough {
		err = os.WriteFile(limit, []byte(strconv.Itoa(enough)), 0o644)
	}
	if err != nil {
		fmt.Fprintln(log, "lab: let the hosts watch enough files:", err)
	}
}

// gatewayMAC is fixed because a bridge otherwise takes the lowest address of its ports. That can change when
// any host stops or boots, and the others would then send to the old one until their ARP entries expire.
const gatewayMAC = "02:00:00:00:00:01"

// ensureBridge makes the hosts' network. Forwarding is off on the bridge
// itself, so no packet of a host leaves the lab, whatever the machine's own
// routing says.
func (l *Lab) ensureBridge(ctx context.Context) error {
	if _, err := os.Stat(filepath.Join("/sys/class/net", l.Bridge)); err != nil {
		if _, err := Run(ctx, "ip", "link", "add", l.Bridge, "type", "bridge", "stp_state", "0", "forward_delay", "0"); err != nil {
			return fmt.Errorf("lab: make the bridge: %w", err)
		}
		if _, err := Run(ctx, "sysctl", "--quiet", "--write", "net.ipv6.conf."+l.Bridge+".disable_ipv6=1"); err != nil { // see OnlyIPv6
			return fmt.Errorf("lab: set up the bridge: %w", err)
		}
	}
	_, bits, ok := strings.Cut(l.Network, "/")
	if !ok {
		return fmt.Errorf("lab: hosts.yaml: network %q has no prefix length", l.Network)
	}
	for _, argv := range [][]string{
		{"ip", "addr", "replace", l.Gateway + "/" + bits, "dev", l.Bridge},
		{"ip", "link", "set", l.Bridge, "address", gatewayMAC, "up"},
		{"sysctl", "--quiet", "--write", "net.ipv4.conf." + l.Bridge + ".forwarding=0"},
		{"sysctl", "--quiet", "--write", "net.ipv6.conf." + l.Bridge + ".accept_ra=0"},
	} {
		if _, err := Run(ctx, argv...); err != nil {
			return fmt.Errorf("lab: set up the bridge: %w", err)
		}
	}
	return l.allowBridged(ctx)
}

// removeOrphanPorts removes bridge ports that belong to no container. A host killed with its
// monitor leaves its network namespace behind while a connection lingers. That namespace would
// take the packets of the next host with the same address.
func (l *Lab) removeOrphanPorts(ctx context.Context) error {
	ports, err := filepath.Glob(filepath.Join("/sys/class/net", l.Bridge, "brif", "*"))
	if err != nil || len(ports) == 0 {
		return err
	}
	containers, err := l.containers(ctx)
	if err != nil {
		return err
	}
	living := map[string]bool{}
	for _, name := range containers {
		own, err := portsOf(ctx, name)
		if err != nil {
			return err
		}
		for _, port := range own {
			living[port] = true
		}
	}
	for _, port := range ports {
		name := filepath.Base(port)
		if living[name] || strings.HasPrefix(name, tapPrefix) {
			continue
		}
		if _, err := Run(ctx, "ip", "link", "delete", name); err != nil && exists(port) {
			return fmt.Errorf("lab: unplug a host that is gone: %w", err)
		}
	}
	return nil
}

// Port returns the bridge's end of a running host's first network card.
func (l *Lab) Port(ctx context.Context, host string) (string, error) {
	h, err := l.Host(host)
	if err != nil {
		return "", err
	}
	ports, err := portsOf(ctx, h.Container())
	if err != nil {
		return "", err
	}
	if len(ports) == 0 {
		return "", fmt.Errorf("%s: it is not running", host)
	}
	return ports[0], nil
}

func portsOf(ctx context.Context, container string) (ports []string, _ error) {
	out, err := Run(ctx, "lxc-info", "--name", container)
	if err != nil {
		return nil, fmt.Errorf("lab: find the port of %s: %w", container, err)
	}
	for line := range strings.Lines(string(out)) {
		if key, value, _ := strings.Cut(line, ":"); key == "Link" {
			ports = append(ports, strings.TrimSpace(value))
		}
	}
	return ports, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// allowBridged lets frames between hosts pass where br_netfilter shows them
// to iptables and a policy (Docker's, say) would drop them.
func (l *Lab) allowBridged(ctx context.Context) error {
	called, err := os.ReadFile("/proc/sys/net/bridge/bridge-nf-call-iptables")
	if err != nil || strings.TrimSpace(string(called)) != "1" {
		return nil
	}
	if _, err := Run(ctx, l.bridgedRule("-C")...); err == nil {
		return nil
	}
	if _, err := Run(ctx, l.bridgedRule("-I")...); err != nil {
		return fmt.Errorf("lab: let the hosts reach each other: %w", err)
	}
	return nil
}

func (l *Lab) bridgedRule(action string) []string {
	return []string{"iptables", "-w", action, "FORWARD", "-i", l.Bridge, "-o", l.Bridge, "-j", "ACCEPT"}
}

// removeBridge undoes ensureBridge. It is idempotent.
func (l *Lab) removeBridge(ctx context.Context) error {
	if err := l.StopRouter(ctx); err != nil {
		return err
	}
	for {
		if _, err := Run(ctx, l.bridgedRule("-D")...); err != nil {
			break // gone, or there is no iptables
		}
	}
	if _, err := os.Stat(filepath.Join("/sys/class/net", l.Bridge)); err != nil {
		return nil
	}
	if _, err := Run(ctx, "ip", "link", "delete", l.Bridge); err != nil {
		return fmt.Errorf("lab: remove the bridge: %w", err)
	}
	return nil
}
