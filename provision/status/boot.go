package status

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/certs"
	"github.com/ha-install/ha-install/provision/failure"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/system"
)

// disabledUnits returns the host's daemons that run now, and would not start at its next boot.
func disabledUnits(ctx context.Context, c *inventory.Cluster, ih inventory.Host, h host.Reader) (disabled []string, _ error) {
	var names []string
	if ih.Role != inventory.RoleLoadBalancer {
		names = append(names, "containerd", "kubelet")
	}
	if c.RunsHAProxy(ih) {
		names = append(names, "haproxy")
	}
	if c.Balances(ih) {
		names = append(names, "keepalived")
	}
	units, err := system.ReadUnits(ctx, h, names...)
	for i, u := range units {
		if u.Active && u.Disabled {
			disabled = append(disabled, names[i])
		}
	}
	return disabled, err
}

// unloadedCertificates returns a master's controllers that are older than their kubeconfig, as after
// kubeadm certs renew. etcd and the API server read their certificates again by themselves.
func unloadedCertificates(ctx context.Context, ih inventory.Host, h host.Reader) (processes []string, _ error) {
	files := slices.DeleteFunc(certs.FilesFor(true, false, false), func(f certs.File) bool {
		return f.Process != certs.ControllerManager && f.Process != certs.Scheduler
	})
	seen, err := queryCertificates(ctx, h, ih, files)
	all, _ := certs.List(files, seen, time.Now(), 0) // another check reports a damaged file
	for _, c := range all {
		if c.Restart != "" {
			processes = append(processes, c.Process)
		}
	}
	return processes, err
}

// RequireEnabledUnits refuses to reboot hosts on which a daemon would not start again.
func RequireEnabledUnits(ctx context.Context, s *session.Session, hosts []inventory.Host) error {
	found, err := session.Gather(ctx, s, hosts, func(ctx context.Context, ih inventory.Host, h host.Host) ([]string, error) {
		return disabledUnits(ctx, s.Cluster, ih, h)
	})
	var reasons []string
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if len(found[name]) > 0 {
			reasons = append(reasons, name+" has disabled "+strings.Join(found[name], " and "))
		}
	}
	if len(reasons) == 0 {
		return err
	}
	return &failure.ConflictError{
		What: "a reboot would leave daemons stopped", Why: strings.Join(reasons, "\n     "),
		Run: applyCommand + ", which enables them; then the same command again",
	}
}
