package reboot

import (
	"context"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/balancer"
	"github.com/ha-install/ha-install/provision/step/controlplane"
	"github.com/ha-install/ha-install/provision/step/hold"
	"github.com/ha-install/ha-install/provision/step/podnetwork"
	"github.com/ha-install/ha-install/templates/timing"
)

// mayStop returns the checks that the cluster can spare a host now.
func (r *rollingReboot) mayStop(ih inventory.Host) []phase.Check {
	return r.hostTurn(verb, ih).MayBegin(r.Session)
}

// requireOutageAccepted refuses before any worker has its turn.
func (r *rollingReboot) requireOutageAccepted(ctx context.Context) error {
	masters := r.Cluster.ControlPlanes()
	if len(masters) > 1 || !slices.ContainsFunc(r.waiting(), isMaster) {
		return nil
	}
	if r.Outage() != nil {
		return controlplane.AwaitOnlyMaster(ctx, r.Session)
	}
	if due, err := r.stopDue(ctx, masters[0]); !due || err != nil {
		return err
	}
	// Scripts know this refusal as the quorum gate's.
	few := controlplane.TooFewMasters("a reboot", 1)
	return &quorum.Error{What: verb, Reason: few.What, Run: few.Run, Verdict: r.Etcd.Probe(ctx, etcd.Options{ReadOnly: true})}
}

// requireBalancers refuses a turn that would fail half way, at a balancer that cannot start.
func (r *rollingReboot) requireBalancers() error {
	for _, lb := range r.Cluster.Balancers() {
		needed := slices.ContainsFunc(r.waiting(), func(ih inventory.Host) bool { return ih.Name == lb.Name || isMaster(ih) })
		if f, surveyed := r.Facts[lb.Name]; needed && surveyed && f.Etcd && !f.Balances && !r.Admission().Has(gatekeeper.EndpointChange) {
			return &failure.ConflictError{
				What: lb.Name + " has no balancer, although the masters hold the VIP", Why: "its keepalived is not configured, as after an interrupted remove",
				Run: "ha-install apply INVENTORY sets it up again; or finish the removal of " + lb.Name,
			}
		}
	}
	return nil
}

// hostTurn is what updates and reboots have in common: any daemon may stop, within the window.
func (r *rollingReboot) hostTurn(name string, ih inventory.Host) controlplane.Turn {
	window := phase.Check{Name: "the maintenance window", Run: func(context.Context) error {
		if r.begun != ih.Name && !r.Window.Contains(time.Now()) { // a turn that has begun finishes
			return &WindowError{Window: r.Window, Left: inventory.HostNames(r.waiting())}
		}
		r.begun = ih.Name
		return nil
	}}
	return controlplane.Turn{Name: name, Host: ih, Needs: []phase.Check{window}, Exceptions: controlplane.Exceptions{StopsHost: true, AlwaysProves: true}}
}

// outOfService updates and reboots a host, and returns it to the balancers.
func (r *rollingReboot) outOfService(ih inventory.Host) []phase.Phase {
	var turns []controlplane.Turn
	if r.OSUpgrade {
		turns = append(turns, r.upgradeOS(ih))
	}
	if r.Script != nil {
		turns = append(turns, r.runScript(ih))
	}
	return controlplane.Turns(r.Kit, append(turns, r.reboot(ih)), when(r.Cluster.Balances(ih), r.startBalancer(ih))...)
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

// startsNoStandby is for an interrupted change of the VIP, which leaves standby balancers stopped. With its old
// files, one would take the VIP beside its holder.
func (r *rollingReboot) startsNoStandby(ctx context.Context) bool {
	return !slices.ContainsFunc(r.waiting(), func(ih inventory.Host) bool {
		if !hold.HasKeepalived(r.Cluster, ih) {
			return false
		}
		runs, err := balancer.Runs(ctx, r.Session, ih)
		return !runs || err != nil
	})
}

// verifyPods stops the run at the first host whose new kernel breaks the pod network.
func verifyPods(s *session.Session, ih inventory.Host) phase.Phase {
	p := podnetwork.VerifyPods(s)
	if found := s.Admission(); found.Has(gatekeeper.AddIPv6) || found.Has(gatekeeper.OtherNetworks) { // no reboot gives the pods IPv6
		p.Gate = []phase.Check{podnetwork.FirstFamilyWorks(s)}
	}
	p.Host, p.GateTimeout = ih.Name, timing.RestartTimeout
	return p
}
