package reboot

import (
	"context"
	"errors"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/controlplane"
	"github.com/ha-install/ha-install/provision/cordon"
	"github.com/ha-install/ha-install/provision/gate"
	"github.com/ha-install/ha-install/provision/phase"
	"github.com/ha-install/ha-install/provision/podnetwork"
	"github.com/ha-install/ha-install/templates/timing"
)

// drain empties a Node if its reboot or an update is due.
func (r *rollingReboot) drain(ih inventory.Host) phase.Phase {
	p := cordon.Drain(r.Session, ih.Name, verb, r.Drain)
	p.Needs = r.mayStop(ih)
	p.Done = func(ctx context.Context) (bool, error) {
		if due, err := r.rebootDue(ctx, ih); due || err != nil {
			return false, err
		}
		updates, err := r.updatesDue(ctx, ih)
		return len(updates) == 0, err
	}
	if r.IfNeeded {
		p.After = []string{"refresh"}
	}
	return p
}

// mayStop returns the checks that the cluster can spare a host now.
func (r *rollingReboot) mayStop(ih inventory.Host) []phase.Check {
	checks := []phase.Check{{Name: "the maintenance window", Run: func(context.Context) error {
		if r.begun != ih.Name && !r.Window.Contains(time.Now()) { // a turn that has begun finishes
			return &WindowError{Window: r.Window, Left: inventory.HostNames(r.waiting())}
		}
		r.begun = ih.Name
		return nil
	}}}
	if isMaster(ih) {
		checks = append(checks, gate.OtherMastersHealthy(r.Session, ih))
	}
	if r.Cluster.Balances(ih) {
		checks = append(checks, balancer.StandbyReady(r.Session, ih, inventory.WithoutHost(r.Cluster, ih.Name).ControlPlanes()))
	}
	return checks
}

// takeOut moves API clients, etcd's leadership and the VIP away from a host.
func (r *rollingReboot) takeOut(ctx context.Context, ih inventory.Host) (err error) {
	if isMaster(ih) {
		err = controlplane.TakeOut(ctx, r.Session, ih)
	}
	if err == nil && r.Cluster.Balances(ih) {
		err = balancer.ReleaseVIP(ctx, r.Session, ih)
	}
	return err
}

// putBack undoes takeOut.
func (r *rollingReboot) putBack(ctx context.Context, ih inventory.Host) (err error) {
	if r.Cluster.Balances(ih) {
		err = balancer.Start(ctx, r.Session, ih)
	}
	if isMaster(ih) {
		err = errors.Join(err, balancer.ReenableIfReady(ctx, r.Session, ih))
	}
	return err
}

// startBalancer has work only if the host was updated, but not rebooted.
func (r *rollingReboot) startBalancer(ih inventory.Host) phase.Phase {
	return phase.Phase{
		Name: "balancer", Host: ih.Name,
		Done:        func(ctx context.Context) (bool, error) { return balancer.Runs(ctx, r.Session, ih) },
		Do:          func(ctx context.Context) error { return balancer.Start(ctx, r.Session, ih) },
		Gate:        append(balancer.Serves(r.Session, ih, inventory.WithoutHost(r.Cluster, ih.Name).ControlPlanes()), balancer.OneVIPHolder(r.Kit)),
		GateTimeout: timing.RestartTimeout,
		Explain:     explain(phase.ChangeStart, "haproxy, keepalived", ""),
	}
}

// verifyPods stops the run at the first host whose new kernel breaks the pod network.
func (r *rollingReboot) verifyPods(ih inventory.Host) phase.Phase {
	p := podnetwork.VerifyPods(r.Session)
	p.Host, p.GateTimeout = ih.Name, timing.RestartTimeout
	return p
}
