//go:build e2e

package lab_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/ha-install/ha-install/test/lab"
)

// spare keeps these tests off the hosts of a cluster that may be running.
const spare = "w-2"

// theLab is the lab with the spare up; TestMain takes it down again.
var theLab *lab.Lab

func TestMain(m *testing.M) { os.Exit(run(m)) }

func run(m *testing.M) int {
	ctx := context.Background()
	l, err := lab.Open()
	if err == nil {
		err = l.Up(ctx, os.Stderr, spare)
	}
	if err == nil { // it may have been in a cluster
		err = l.Recreate(ctx, spare)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	theLab = l
	defer l.Remove(ctx, spare)
	return m.Run()
}

func inside(t *testing.T, argv ...string) string {
	t.Helper()
	out, err := theLab.Exec(t.Context(), spare, argv...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}

func TestAHostIsBareDebianAndReachesNothingOutside(t *testing.T) {
	if got := inside(t, "systemctl", "is-system-running", "--wait"); got != "running" {
		t.Errorf("systemd is %q, want running", got)
	}
	for _, tool := range []string{"kubelet", "containerd", "runc", "haproxy", "keepalived", "iptables", "conntrack"} {
		if out, err := theLab.Exec(t.Context(), spare, "which", tool); err == nil {
			t.Errorf("the bare host has %s", strings.TrimSpace(string(out)))
		}
	}
	forwarding, err := os.ReadFile("/proc/sys/net/ipv4/conf/" + theLab.Bridge + "/forwarding")
	if err != nil || strings.TrimSpace(string(forwarding)) != "0" {
		t.Errorf("the bridge's forwarding is %q, %v; want 0", forwarding, err)
	}
}

func TestRecreateMakesAHostBareAndKeepsItsIdentity(t *testing.T) {
	machineID := inside(t, "cat", "/etc/machine-id")
	inside(t, "sh", "-c", "mkdir -p /etc/kubernetes /var/lib/etcd && echo old >/etc/kubernetes/admin.conf && rm /usr/bin/sudo && systemctl disable ssh")
	if err := theLab.Recreate(t.Context(), spare); err != nil { // it ends with a login against known_hosts, and sudo
		t.Fatal(err)
	}
	if out, err := theLab.Exec(t.Context(), spare, "ls", "-d", "/etc/kubernetes", "/var/lib/etcd"); err == nil {
		t.Errorf("left over: %s", out)
	}
	if now := inside(t, "cat", "/etc/machine-id"); now != machineID || len(now) != 32 {
		t.Errorf("machine ID %s became %s", machineID, now)
	}
}

func TestASecondUpChangesNothing(t *testing.T) {
	boot := inside(t, "cat", "/proc/sys/kernel/random/boot_id")
	var log strings.Builder
	if err := theLab.Up(t.Context(), &log, spare); err != nil {
		t.Fatal(err)
	}
	if log.Len() > 0 {
		t.Errorf("it did something: %s", &log)
	}
	if now := inside(t, "cat", "/proc/sys/kernel/random/boot_id"); now != boot {
		t.Errorf("the host was booted again")
	}
}

// A dead host's network still holds an address that now belongs to another host.
func TestUpUnplugsAHostThatIsGone(t *testing.T) {
	const port, link = "ha-lab-gone", "/sys/class/net/ha-lab-gone"
	ctx := t.Context()
	if _, err := lab.Run(ctx, "ip", "link", "add", port, "type", "veth", "peer", "name", "ha-lab-peer"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = lab.Run(context.Background(), "ip", "link", "delete", port) }) // it is gone when all went well
	if _, err := lab.Run(ctx, "ip", "link", "set", port, "master", theLab.Bridge, "up"); err != nil {
		t.Fatal(err)
	}
	if err := theLab.Up(ctx, os.Stderr, spare); err != nil { // it ends with a login on the living one
		t.Fatal(err)
	}
	if _, err := os.Stat(link); err == nil {
		t.Error("the port is still on the bridge")
	}
}

func TestGatewayKeepsItsMACWhenAPortIsAdded(t *testing.T) {
	const port, lowest = "ha-lab-low", "00:00:5e:00:53:01" // for documentation (RFC 7042)
	gateway := func() string {
		bridge, err := net.InterfaceByName(theLab.Bridge)
		if err != nil {
			t.Fatal(err)
		}
		return bridge.HardwareAddr.String()
	}
	before := gateway()
	if _, err := lab.Run(t.Context(), "ip", "link", "add", port, "address", lowest, "master", theLab.Bridge, "type", "veth"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := lab.Run(context.Background(), "ip", "link", "delete", port); err != nil {
			t.Error(err)
		}
	})
	if now := gateway(); now != before {
		t.Errorf("the gateway's MAC changed from %s to %s", before, now)
	}
}
