package drill

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/gate"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/machine/system"
	"github.com/ha-install/ha-install/provision/report/status"
	"github.com/ha-install/ha-install/provision/run/session"
)

// Options configure a drill.
type Options struct {
	Scenarios  []Scenario
	Thresholds Thresholds
	// PowerOff and PowerOn are the operator's power controls; set both or neither. Without
	// them, a power loss is simulated by stopping services and cutting the network.
	PowerOff, PowerOn func(ctx context.Context, host string) error
	Rate              int // writes per second per client; 0 uses probe.Config's default
	URLs              []URL
	// Measured, if set, gets the report after each scenario, so that a drill that is killed leaves one.
	Measured func(Report)
}

// drillRecoveryTimeout limits the recovery after a failure. It is long because a kubelet that lost
// all its containers backs off between restarts.
const drillRecoveryTimeout = 6 * time.Minute

// drillRun is one run of a drill.
type drillRun struct {
	*session.Session
	options Options
	report  Report
	names   map[quorum.MemberID]string // host names by member ID
	image   string                     // image of the test pods; "" if there is none
	// namespace holds the drill's objects; "" until it is created.
	namespace string
}

// clusterHealthy checks that the cluster status has no problems.
func (d *drillRun) clusterHealthy() phase.Check {
	return phase.Check{Name: "a cluster without problems", Run: func(ctx context.Context) error {
		st := status.Collect(ctx, d.Session)
		if st.State == quorum.Pass {
			return nil
		}
		return &gate.UnhealthyError{State: st.State, Problems: gist(st)}
	}}
}

// gist returns the first cause and the first problem. One failure has dozens of symptoms, which status lists.
func gist(st status.Status) (sentences []string) {
	if len(st.Causes) > 0 {
		sentences = append(sentences, st.Causes[0].Text)
	}
	switch len(st.Problems) {
	case 0:
		return append(sentences, st.Quorum.Reasons...)
	case 1:
		return slices.Compact(append(sentences, st.Problems[0]))
	}
	return append(sentences, st.Problems[0], fmt.Sprintf("and %d more, which status lists", len(st.Problems)-1))
}

// facts gathers the current leaders and the VIP holder.
func (d *drillRun) facts(ctx context.Context) (Facts, error) {
	f := Facts{Leaders: map[string]string{}, local: d.Cluster.BalancesLocally(), noImage: d.image == ""}
	for _, ih := range d.Cluster.ControlPlanes() {
		f.Masters = append(f.Masters, ih.Name)
	}
	v, err := d.Etcd.Gate(ctx, quorum.Want{What: "drill", AllHealthy: true}, etcd.PreGateBudget)
	if err != nil {
		return f, err
	}
	f.Leaders[Etcd], f.verdict = v.LeaderName, v
	d.names = map[quorum.MemberID]string{}
	for _, m := range v.Members {
		d.names[m.ID] = m.Name
	}
	client, err := d.AnyAPI(ctx)
	if err != nil {
		return f, err
	}
	if f.Workers, err = d.openWorkers(ctx, client); err != nil {
		return f, err
	}
	for _, component := range []string{Scheduler, ControllerManager} {
		holder, err := client.LeaseHolder(ctx, component)
		if err != nil {
			return f, err
		}
		f.Leaders[component], _ = d.MasterByHostname(ctx, holder)
	}
	for _, ih := range d.Cluster.Balancers() {
		h, err := d.Host(ih.Name)
		if err != nil {
			return f, err
		}
		f.Balancers = append(f.Balancers, ih.Name)
		if vip := d.Cluster.Spec.LoadBalancer.VIP; vip != "" {
			if _, err := system.InterfaceOf(ctx, h, vip); err == nil {
				f.VIPHolder = ih.Name
			}
		}
	}
	return f, nil
}

// injectionTarget returns the addresses and SSH port that fault injection on victim needs.
func (d *drillRun) injectionTarget(ctx context.Context, victim inventory.Host, all victims) HostNetwork {
	p := HostNetwork{VIP: d.Cluster.Spec.LoadBalancer.VIP, ipv6VIP: d.Cluster.Spec.LoadBalancer.IPv6VIP, SSHPort: liveness.SSHEndpointOf(ctx, d.Session, victim).Port}
	for _, ih := range all.spared(d.Cluster.Spec.Hosts) {
		for _, ip := range ih.IPs() {
			p.Others = append(p.Others, ip.String())
			if ih.Role == inventory.RoleControlPlane {
				p.Masters = append(p.Masters, ip.String())
			}
		}
	}
	return p
}

// namespaceBudget allows for a namespace controller that has just changed leader.
const namespaceBudget = 2 * time.Minute
