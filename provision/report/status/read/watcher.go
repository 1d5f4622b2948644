package read

import (
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates"
)

// readWatcher asks nothing, and returns nil, unless the inventory gives the masters a watcher.
func readWatcher(ctx context.Context, h host.Reader, c *inventory.Cluster) (*facts.Watcher, error) {
	if !c.Spec.Alerts.NeedsWatcher() {
		return nil, nil
	}
	s, err := readTimerStatus(ctx, h, templates.AlertsConfigPath, templates.AlertsStatePath, templates.LogService, templates.LogService)
	if err != nil {
		return nil, err
	}
	if s == nil {
		return &facts.Watcher{Service: timerMissing}, nil
	}
	return &facts.Watcher{Service: s.Timer, At: s.At, Outcome: s.Outcome, Err: s.Err}, nil
}

// OwnHost makes those checks of a master that its watcher repeats each minute: its disks, certificates, backups, renewal
// and records. It lists no destination of backups.
func OwnHost(ctx context.Context, h host.Reader, c *inventory.Cluster, ih inventory.Host) facts.Host {
	st := facts.Host{Name: ih.Name, Role: ih.Role, Zone: ih.Zone}
	nowhere := &destinations{session: &session.Session{Cluster: &inventory.Cluster{}}, ctx: ctx}
	own := &hostChecks{round: &round{session: &session.Session{Cluster: c}, destinations: nowhere}, ih: ih, st: &st}
	own.check("its certificates", func() error { return own.probe(ctx, h, time.Now(), &masterProbes{}) })
	own.check("whether an operation is unfinished", func() (err error) { st.Files, err = gatekeeper.ReadHost(ctx, h, ih.Role); return err })
	own.check("its disks", func() (err error) { st.Disks, err = probeDisks(ctx, h); return err })
	own.check("its backups", func() error { return own.backups(ctx, h) })
	own.check("its renewal timer", func() (err error) { st.Renewal, err = readOwnRenewal(ctx, h); return err })
	own.checks.Wait()
	slices.Sort(st.Unchecked)
	st.SSH, st.Clock = facts.OK, nil       // it has no second clock
	st.APIServerAge = st.Uptime.Duration() // after a boot, the timers get time to catch up
	return st
}

// readOwnRenewal asks the timer whether it renews, because the record of an inventory lacks that default.
func readOwnRenewal(ctx context.Context, h host.Reader) (*facts.Renewal, error) {
	s, err := readRenewalStatus(ctx, h)
	if err != nil || s == nil {
		return nil, err
	}
	renewal, _ := timerJobs(inventory.Spec{Certificates: inventory.Certificates{AutoRenew: !s.RenewalConfig.NoRenewal}}, s)
	return renewal, nil
}

// probeDisks is probeNode without the sizes of what was moved aside, which can take seconds to add up.
func probeDisks(ctx context.Context, h host.Reader) ([]facts.Disk, error) {
	out, err := h.Query(ctx, "sh", "-c", nodeProbeScript, "ha-install-node-probe", layout.EtcdManifest, kubehost.EtcdDir, "only-disks")
	if err != nil {
		return nil, err
	}
	p, err := parseNodeProbe(string(out))
	return p.disks, err
}
