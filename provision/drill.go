package provision

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/drill"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/phase"
)

// DrillOptions configure a drill.
type DrillOptions struct {
	Scenarios  []drill.Scenario
	Thresholds drill.Thresholds
	// PowerOff and PowerOn are the operator's power controls; set both or neither. Without
	// them, a power loss is simulated by stopping services and cutting the network.
	PowerOff, PowerOn func(ctx context.Context, host string) error
	Rate              int // writes per second per client; 0 uses probe.Config's default
}

// drillGate limits the recovery after a failure. It is long because a kubelet that lost
// all its containers backs off between restarts.
const drillGate = 6 * time.Minute

// Drill injects failures into a running cluster, one at a time. For each it measures the
// effect on clients, repairs it, and waits for a healthy cluster. It returns the
// measurements even on error. Every host must be reachable.
func Drill(ctx context.Context, s *Site, o DrillOptions, run *phase.Runner) (drill.Report, error) {
	d := &drilling{Site: s, options: o, report: drill.Report{
		Schema: drill.Schema, Cluster: s.Cluster.Metadata.Name, Began: time.Now().UTC(), Thresholds: o.Thresholds,
	}}
	w := Workflow{Verb: "drill", Open: func(context.Context, *Site) (Job, error) {
		return Job{Then: d.run}, s.RequireAll()
	}}
	err := w.Run(ctx, s, nil, run)
	d.report.Ended = time.Now().UTC()
	if err != nil {
		d.report.Error = err.Error()
	}
	d.report.Conclude()
	return d.report, err
}

// drilling is one run of a drill.
type drilling struct {
	*Site
	options DrillOptions
	report  drill.Report
	names   map[etcd.MemberID]string // host names by member ID
	image   string                   // image of the test pods; "" if there is none
	// namespace holds the drill's objects; "" until it is created.
	namespace string
}

func (d *drilling) run(ctx context.Context, run *phase.Runner) (err error) {
	defer func() { err = errors.Join(err, d.tidy(ctx, run)) }()
	return run.Run(ctx, []phase.Stage{
		phase.One(d.ready()),
		phase.One(d.ground()),
		phase.InTurn(d.options.Scenarios, d.scenario),
	})
}

// ready requires a healthy cluster before the first failure.
func (d *drilling) ready() phase.Phase {
	return phase.Phase{Name: "ready", Gate: []phase.Check{d.quorum("drill"), d.whole()}}
}

// whole checks that the cluster status has no problems.
func (d *drilling) whole() phase.Check {
	return phase.Check{Name: "a cluster without problems", Run: func(ctx context.Context) error {
		st := TakeStatus(ctx, d.Site)
		if st.State == etcd.Pass {
			return nil
		}
		problems := st.Problems
		if len(problems) == 0 {
			problems = st.Quorum.Reasons
		}
		return &NotWholeError{State: st.State, Problems: problems}
	}}
}

// NotWholeError means that the cluster is too unhealthy for the operation to continue.
type NotWholeError struct {
	State    etcd.State
	Problems []string // a sentence each
}

func (e *NotWholeError) Error() string {
	return fmt.Sprintf("%s: %s", e.State, strings.Join(e.Problems, "; "))
}

// scenario checks quorum, runs one failure scenario, and waits for full recovery.
func (d *drilling) scenario(sc drill.Scenario) phase.Phase {
	return phase.Phase{
		Name:        "drill-" + sc.Name,
		Needs:       []phase.Check{d.quorum("drill " + sc.Name)},
		Do:          func(ctx context.Context) error { return d.play(ctx, sc) },
		Gate:        []phase.Check{d.whole(), d.quorum("after drill " + sc.Name)},
		GateTimeout: drillGate,
	}
}

// facts gathers the current leaders and the VIP holder.
func (d *drilling) facts(ctx context.Context) (drill.Facts, error) {
	f := drill.Facts{Leaders: map[string]string{}}
	for _, ih := range d.Cluster.ControlPlanes() {
		f.Masters = append(f.Masters, ih.Name)
	}
	v, err := d.members.Gate(ctx, etcd.Want{What: "drill", AllHealthy: true}, etcd.PreGateBudget)
	if err != nil {
		return f, err
	}
	f.Leaders[drill.Etcd] = v.LeaderName
	d.names = map[etcd.MemberID]string{}
	for _, m := range v.Members {
		d.names[m.ID] = m.Name
	}
	client, err := d.anyAPI(ctx)
	if err != nil {
		return f, err
	}
	for _, component := range []string{drill.Scheduler, drill.ControllerManager} {
		holder, err := client.LeaseHolder(ctx, component)
		if err != nil {
			return f, err
		}
		f.Leaders[component], _ = d.masterCalled(ctx, holder)
	}
	for _, ih := range d.Cluster.Balancers() {
		h, err := d.host(ih.Name)
		if err != nil {
			return f, err
		}
		f.Balancers = append(f.Balancers, ih.Name)
		if vip := d.Cluster.Spec.LoadBalancer.VIP; vip != "" {
			if _, err := interfaceOf(ctx, h, vip); err == nil {
				f.VIPHolder = ih.Name
			}
		}
	}
	return f, nil
}

// place returns the addresses and SSH port that fault injection on victim needs.
func (d *drilling) place(ctx context.Context, victim inventory.Host) drill.Place {
	p := drill.Place{VIP: d.Cluster.Spec.LoadBalancer.VIP, SSHPort: d.sshdOf(ctx, victim).port}
	for _, ih := range d.Cluster.Spec.Hosts {
		if ih.Name == victim.Name {
			continue
		}
		p.Others = append(p.Others, ih.IP().String())
		if ih.Role == inventory.RoleControlPlane {
			p.Masters = append(p.Masters, ih.IP().String())
		}
	}
	return p
}
