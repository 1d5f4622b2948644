package drill

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/report/kubeconfig"
	"github.com/ha-install/ha-install/provision/workflow/drill/probe"
	"github.com/ha-install/ha-install/templates/timing"
)

// endpointConfig returns an admin client configuration for the endpoint. It dials from
// this machine if possible, otherwise through a host other than the victim. via names that
// machine.
func (d *drillRun) endpointConfig(ctx context.Context, hit victims) (config *rest.Config, via string, err error) {
	admin, err := kubeconfig.Admin(ctx, d.Session)
	if err != nil {
		return nil, "", err
	}
	if config, err = clientcmd.NewDefaultClientConfig(*admin, nil).ClientConfig(); err != nil {
		return nil, "", err
	}
	ca, err := endpoint.ClusterCA(ctx, d.Session)
	if err != nil {
		return nil, "", err
	}
	var seen []error
	for _, way := range d.endpointRoutes(hit) {
		if _, err := endpoint.ServedFingerprint(ctx, way.dialer, d.Endpoint(), ca); err != nil {
			seen = append(seen, fmt.Errorf("from %s: %w", way.name, err))
			continue
		}
		config.Host, config.Dial = "https://"+d.Endpoint(), way.dialer.DialContext
		return config, way.name, nil
	}
	return nil, "", fmt.Errorf("the endpoint %s cannot be reached: %w", d.Endpoint(), phase.Join(seen...))
}

// endpointRoute is a machine from which to dial the endpoint.
type endpointRoute struct {
	name   string
	dialer kube.Dialer
}

// endpointRoutes lists the routes to try, in order: this machine, workers, masters, balancers.
func (d *drillRun) endpointRoutes(hit victims) []endpointRoute {
	var all []endpointRoute
	if d.Operator != nil && !d.Cluster.BalancesLocally() { // only nodes have a local balancer
		all = append(all, endpointRoute{"this machine", d.Operator})
	}
	hosts := hit.spared(d.Cluster.Spec.Hosts)
	last := map[inventory.Role]int{inventory.RoleControlPlane: 1, inventory.RoleLoadBalancer: 2}
	slices.SortStableFunc(hosts, func(a, b inventory.Host) int { return cmp.Compare(last[a.Role], last[b.Role]) })
	for _, ih := range hosts {
		if h, err := d.Host(ih.Name); err == nil {
			all = append(all, endpointRoute{ih.Name, h})
		}
	}
	return all
}

// clients write and read through the endpoint: one with new connections, one
// with a long-lived one.
type clients []*probe.Probe

func (d *drillRun) startClients(ctx context.Context, config *rest.Config) (clients, error) {
	var all clients
	for _, kind := range []probe.Kind{probe.NewConnection, probe.LongLived} {
		p, err := probe.Start(ctx, probe.Config{REST: config, Kind: kind, Namespace: d.namespace, Rate: d.options.Rate, Reads: true})
		if err != nil {
			all.abandon()
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

// steadyWrites are how many writes in a row prove that a client works.
const (
	steadyWrites = 40
	steadyBudget = time.Minute
)

// await waits until every client has completed another steadyWrites writes.
func (c clients) await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, steadyBudget)
	defer cancel()
	errs := parallel.Map(c, func(p *probe.Probe) error { return p.AwaitWrites(ctx, steadyWrites) })
	return phase.Join(errs...)
}

// abandon stops the clients and discards their reports.
func (c clients) abandon() {
	for _, p := range c {
		p.Abandon()
	}
}

// reports stops the clients and returns their reports.
func (c clients) reports(ctx context.Context) ([]probe.Report, error) {
	ctx, cancel := timing.WithTimeout(context.WithoutCancel(ctx), namespaceBudget, timing.StepTrips)
	defer cancel()
	reports, errs := make([]probe.Report, len(c)), make([]error, len(c))
	parallel.Range(c, func(i int, p *probe.Probe) { reports[i], errs[i] = p.Stop(ctx) })
	return reports, phase.Join(errs...)
}

// clientResult converts a probe report for the drill report.
func clientResult(r probe.Report, failed time.Time) Client {
	c := Client{
		Kind: string(r.Kind), Writes: r.Attempts, FailedWrites: len(r.Failures),
		WriteGap: units.Seconds(r.LongestGap), WriteGapAt: units.Seconds(r.LongestGapAt.Sub(failed)),
		Reads: r.Reads.Attempts, FailedReads: r.Reads.Failures, ReadOutage: units.Seconds(r.Reads.LongestOutage),
		Lost: len(r.Lost), Stale: r.Reads.Stale, Backwards: len(r.Backwards), Verified: r.Verified,
		Timeline: buckets(r.Samples, failed),
	}
	if len(r.Failures) > 0 {
		c.FirstErr = r.Failures[0].Error()
	} else if r.Reads.First != nil {
		c.FirstErr = r.Reads.First.Error()
	}
	return c
}

// buckets aggregates requests into chronological buckets for a chart.
func buckets(samples []probe.Sample, failed time.Time) []Bucket {
	byTime := map[time.Duration]*Bucket{}
	for _, s := range samples {
		at := s.At.Sub(failed)
		slot := at.Truncate(BucketWidth)
		if at < 0 && slot != at {
			slot -= BucketWidth
		}
		b := byTime[slot]
		if b == nil {
			b = &Bucket{At: units.Seconds(slot)}
			byTime[slot] = b
		}
		b.Requests++
		if s.Failed {
			b.Failed++
		}
		b.Slowest = max(b.Slowest, units.Seconds(s.Took))
	}
	all := make([]Bucket, 0, len(byTime))
	for _, b := range byTime {
		all = append(all, *b)
	}
	slices.SortFunc(all, func(a, b Bucket) int { return cmp.Compare(a.At, b.At) })
	return all
}

// failoverTime returns the failover time: from the failure to the end of the last failed request
// sent before the repair. It is 0 if no request failed.
func failoverTime(reports []probe.Report, failed, repaired time.Time) units.Seconds {
	var last time.Duration
	for _, r := range reports {
		for _, s := range r.Samples {
			if s.Failed && s.At.Before(repaired) {
				last = max(last, s.At.Add(s.Took).Sub(failed))
			}
		}
	}
	return units.Seconds(last)
}
