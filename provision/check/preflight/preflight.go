// Package preflight checks in parallel whether the hosts can run the cluster, and
// reports all problems in one table. Its only write is the optional latency probe
// of etcd's disk, which the caller supplies.
package preflight

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/machine/hostfacts"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

const probeTimeout = 40 * time.Second

// Run checks every host in the inventory. It never fails: each problem, including
// a host without a Reader, is a finding in the report.
func Run(ctx context.Context, c *inventory.Cluster, hosts map[string]host.Reader, opt Options) Report {
	began := time.Now()
	reachable := func(name string) bool { return hosts[name] != nil && opt.ConnectErrors[name] == nil }

	var all []checkedHost
	var findings []Finding
	var between, endpoint []dial
	var carried []vrrpCapture
	var g errgroup.Group
	g.Go(func() error { all, findings = gather(ctx, c, hosts, &opt); return nil })
	g.Go(func() error { carried = listen(ctx, c, hosts, &opt); return nil })
	g.Go(func() error { between = dialAll(ctx, hosts, pairs(c, reachable), dialTimeout); return nil })
	g.Go(func() error {
		endpoint = dialAll(ctx, hosts, endpointDials(c, reachable), endpointTimeout)
		if !managed(c) && opt.CAFingerprint == "" {
			endpoint = addServedCerts(ctx, c, hosts, endpoint)
		}
		return nil
	})
	_ = g.Wait() // the results carry the errors
	if unknownVIPHolder(c, all, endpoint) {
		// keepalived may just have taken the VIP: the facts are older than the answer.
		all, findings = gather(ctx, c, hosts, &opt)
	}

	for _, s := range all {
		findings = append(findings, decideHost(s)...)
	}
	findings = append(findings, decideAcrossHosts(all)...)
	between = slices.DeleteFunc(between, func(d dial) bool { return d.answer == silent && opensLater(all, d.to) })
	findings = append(findings, decideReach(c, between)...)
	findSilentHolder(ctx, all, hosts, endpoint)
	var roundTrips, overIPv6, sources []Finding
	g.Go(func() error { roundTrips = checkRoundTrips(ctx, all, hosts, &opt); return nil })
	g.Go(func() error { sources = checkSourceAddresses(ctx, all, hosts); return nil })
	g.Go(func() error { overIPv6 = checkIPv6Links(ctx, all, hosts); return nil })
	findings = append(findings, checkLinks(ctx, all, hosts, endpoint)...)
	_ = g.Wait() // as above
	findings = slices.Concat(findings, roundTrips, overIPv6, sources, checkIPv6VIP(ctx, c, all, hosts), decideOwnPodNetwork(all))
	findings = append(findings, decideRouterID(c, all, carried)...)
	findings = append(findings, decideVIPHolders(c, all, &opt)...)
	findings = append(findings, decideEndpoint(c, all, endpoint)...)
	findings = append(findings, probeDisks(ctx, all, &opt)...)
	spareRunningClusters(findings, all)
	demote(findings, c.Spec.Preflight.IgnoreErrors)
	sortFindings(findings, c)
	return Report{Findings: findings, Hosts: len(c.Spec.Hosts), Took: units.Seconds(time.Since(began))}
}

// gather asks the hosts for their facts, in one round trip each.
func gather(ctx context.Context, c *inventory.Cluster, hosts map[string]host.Reader, opt *Options) ([]checkedHost, []Finding) {
	facts := make([]hostfacts.Facts, len(c.Spec.Hosts))
	found := make([][]Finding, len(c.Spec.Hosts))
	var g errgroup.Group
	for i, h := range c.Spec.Hosts {
		reader, refusal := hosts[h.Name], opt.ConnectErrors[h.Name]
		if refusal != nil || reader == nil {
			found[i] = []Finding{decideConnection(h.Name, refusal)}
			continue
		}
		g.Go(func() error {
			f, err := queryFacts(ctx, c, h, reader)
			if err != nil {
				found[i] = findingsFor(h.Name, CheckFacts, fail(brief(err), "an answer from the host", "check the host, then run the same command again"))
				return nil
			}
			facts[i], found[i] = f, findingsFor(h.Name, CheckConnection, ok("a root shell over SSH"))
			found[i] = append(found[i], findingsFor(h.Name, CheckFirewall, checkFirewall(ctx, checkedHost{c, opt, h, f}, reader))...)
			if opt.Balancers {
				found[i] = append(found[i], findingsFor(h.Name, CheckForeignFiles, checkBalancerOf(phase.Reusing(ctx), c, h, reader))...)
			}
			if opt.Software != nil {
				found[i] = append(found[i], findingsFor(h.Name, CheckSoftware, decideSoftware(c.Spec.Software.Source, opt.Software(ctx, h, reader)))...)
			}
			return nil
		})
	}
	_ = g.Wait() // found has the errors
	var all []checkedHost
	for i, h := range c.Spec.Hosts {
		if !facts[i].Now.IsZero() {
			all = append(all, checkedHost{cluster: c.For(h), opt: opt, host: h, facts: facts[i]})
		}
	}
	return all, slices.Concat(found...)
}

func queryFacts(ctx context.Context, c *inventory.Cluster, h inventory.Host, reader host.Reader) (hostfacts.Facts, error) {
	ctx, cancel := timing.WithTimeout(ctx, timing.ForHosts(factsTimeout, len(c.Spec.Hosts)), timing.ReadTrips)
	defer cancel()
	return hostfacts.Read(ctx, reader, hostfacts.Question{EtcdDir: etcdDir(c), Name: endpointName(c), ResolvConf: resolvConf(c), Ports: portsOf(c, h)})
}

// probeDisks measures the disks of masters that will join etcd. It skips existing members,
// whose disks are busy, and hosts of other clusters, where it must not write.
func probeDisks(ctx context.Context, all []checkedHost, opt *Options) []Finding {
	if opt.DiskProbe == nil {
		return nil
	}
	found := parallel.Map(all, func(s checkedHost) []Finding {
		member := slices.Contains(s.facts.Files, etcdDir(s.cluster)+"/member")
		if !s.is(inventory.RoleControlPlane) || member || s.foreign() || len(s.facts.ReadOnly) > 0 {
			return nil
		}
		ctx, cancel := timing.WithTimeout(ctx, probeTimeout, timing.SurveyTrips)
		defer cancel()
		return findingsFor(s.host.Name, CheckFsync, measureFsync(ctx, opt.DiskProbe, s.cluster, s.host.Name))
	})
	return slices.Concat(found...)
}

// sortFindings puts cluster-wide findings first, then sorts by inventory order and check order.
func sortFindings(findings []Finding, c *inventory.Cluster) {
	at := map[string]int{"": -1}
	for i, h := range c.Spec.Hosts {
		at[h.Name] = i
	}
	rank := map[string]int{}
	for i, name := range order {
		rank[name] = i
	}
	slices.SortStableFunc(findings, func(a, b Finding) int {
		if d := at[a.Host] - at[b.Host]; d != 0 {
			return d
		}
		return rank[a.Check] - rank[b.Check]
	})
}
