package read

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/check/drift"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/versions"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/step/addons"
	"github.com/ha-install/ha-install/templates/timing"
)

// Cluster probes everything in parallel, in a round that has started at began. Missing answers are part of the result.
func Cluster(ctx context.Context, s *session.Session, began time.Time) facts.Cluster {
	st := newStatus(s.Cluster, began)
	st.Limit = s.ScaleTimeout(timing.StatusBudget)
	ctx = timing.WithPatience(ctx, patience(s))
	ctx, stop := context.WithDeadline(ctx, s.RoundDeadline(began, st.Limit))
	defer stop()
	logs := &logReader{session: s, ctx: ctx, hosts: map[string]*facts.Logs{}}
	looking, enough := context.WithDeadline(ctx, s.RoundDeadline(began, s.ScaleTimeout(timing.StatusEtcdBudget)))
	defer enough()
	asked, cancel := context.WithDeadline(ctx, s.RoundDeadline(began, s.ScaleTimeout(timing.StatusHostBudget)))
	defer cancel()
	var wg, hosts sync.WaitGroup
	wg.Go(func() {
		st.Quorum = s.Etcd.ProbeSettled(looking, etcd.Options{ReadOnly: true, Disk: true, Inputs: true})
	})
	probes, configs := newMasterProbes(s.Cluster), &drift.Configs{Cluster: s.Cluster}
	remote := &destinations{session: s, ctx: looking}
	taken := newPaths(looking, s)
	ready := askHosts(asked, &hosts, st.Hosts, probes, &round{s, logs, configs, &looks{patience: s.ScaleTimeout(lookPatience)}, remote, taken})
	restarts := &podRestarts{byNode: map[string][]facts.Restart{}}
	var known apiState
	var reading gatekeeper.Reading
	wg.Go(func() {
		known = queryAPIState(asked, ready)
		taken.know(known)
		if known.client != nil {
			wg.Go(func() { st.Extensions = taken.deadExtensions(known.client) })
			wg.Go(func() { st.Addons = addons.States(looking, known.client, withNetwork(s.Cluster)) })
			wg.Go(func() { reading.API, _ = gatekeeper.ReadAPI(looking, known.client) }) // the hosts' files stand in
			wg.Go(func() { st.Edits = editedConfigMaps(looking, known.client, configs) })
			wg.Go(func() { st.Unenforced = known.unenforcedPolicies(looking, s.Cluster.Spec.Network.CNI) })
			wg.Go(func() { st.LacksKubeProxy = known.lacksKubeProxy(looking, s.Cluster.Spec.Network.CNI) })
			wg.Go(func() { known.findDecay(ctx, s, &st, &hosts) })
			wg.Go(func() { st.Plugin = checkPlugin(looking, s.Cluster, known.client, restarts) })
		}
		st.DNS = dnsStatus(looking, s, known)
	})
	wg.Go(func() { st.Endpoint = endpointStatus(asked, s, probes) })
	hosts.Wait()
	wg.Wait()
	known.addTo(asked, s, &st)
	st.Destinations = remote.wait()
	markDeadRuntimes(&st)
	if distance := timing.LinkOf(ctx).Distance(); distance >= timing.SlowLink {
		st.LinkRoundTrip = units.Seconds(distance.Round(time.Millisecond))
	}
	st.Found, st.Running = find(&st, s.Cluster, reading), runningOperations(st.Hosts)
	st.Cordons = findCordons(s.Cluster, st.Found, known.nodes)
	st.Paths = taken.wait(ctx, &st)
	excuseDecay(&st)
	restarts.addTo(&st, known)
	logs.finish(&st)
	return st
}

// askHosts starts the checks of each host. It returns the API servers as they turn out to be ready.
func askHosts(ctx context.Context, wg *sync.WaitGroup, hosts []facts.Host, probes *masterProbes, r *round) <-chan *kube.Client {
	c := r.session.Cluster
	ready := make(chan *kube.Client, len(hosts))
	var apis sync.WaitGroup
	for i, ih := range c.Spec.Hosts {
		h := &hosts[i]
		*h = facts.Host{Name: ih.Name, Role: ih.Role, Zone: ih.Zone, Balances: c.Balances(ih), LocalBalancer: c.HasLocalBalancer(ih), SSH: facts.OK}
		h.Address = ih.IP().String()
		api := func(context.Context) {}
		if ih.Role == inventory.RoleControlPlane {
			apis.Add(1)
			api = func(ctx context.Context) {
				defer apis.Done()
				if h.APIServer = APIServerStatus(ctx, r.session, ih, ready); h.APIServer != facts.OK {
					r.logs.request(ih)
				}
				r.paths.begin(ctx, ih, h.APIServer)
			}
		}
		checks := &hostChecks{round: r, ih: ih, st: h}
		wg.Go(func() { checks.run(ctx, probes, api) })
	}
	wg.Go(func() {
		apis.Wait()
		close(ready)
	})
	return ready
}

// patience is the user's timeout as a multiple of the default for that many hosts.
func patience(s *session.Session) float64 {
	return float64(s.ScaleTimeout(timing.StatusBudget)) / float64(timing.ForHosts(timing.StatusBudget, len(s.Cluster.Spec.Hosts)))
}

func (a apiState) addTo(ctx context.Context, s *session.Session, st *facts.Cluster) {
	for i, l := range a.leaders {
		a.leaders[i].Node, _ = s.MasterByHostname(ctx, l.Node)
	}
	a.fill(st, s.Cluster.Spec.Network.CNI.Plugin)
	if a.client != nil {
		compareNodes(st, s.Cluster, a.nodes)
	}
}

func newStatus(c *inventory.Cluster, began time.Time) facts.Cluster {
	return facts.Cluster{
		At:    began.UTC(),
		Hosts: make([]facts.Host, len(c.Spec.Hosts)),
		Details: facts.Details{
			BackupInterval: c.Spec.Backup.Every(),
			BackupCron:     c.Spec.Backup.Cron(),
			BackupsAsked:   !c.Spec.Backup.ByDefault(),
			Lifetime:       c.CertificateLifetime(),
			Adopted:        c.IsAdopted(),
			EtcdSource:     versions.EtcdSourceOf(c),
		},
	}
}

// runningOperations groups the locked hosts by operation.
func runningOperations(hosts []facts.Host) []facts.Running {
	var all []facts.Running
	for _, h := range hosts {
		if h.Held == nil {
			continue
		}
		i := slices.IndexFunc(all, func(r facts.Running) bool { return r.Operation == h.Held.Holder.Operation })
		if i < 0 {
			i, all = len(all), append(all, facts.Running{Holder: h.Held.Holder})
		}
		all[i].Hosts = append(all[i].Hosts, h.Name)
		all[i].Age = max(all[i].Age, units.Seconds(h.Held.Age))
	}
	return all
}

// find asks the gatekeeper what the verbs would find.
func find(st *facts.Cluster, c *inventory.Cluster, r gatekeeper.Reading) gatekeeper.Found {
	r.Hosts = map[string]gatekeeper.Host{}
	for _, h := range st.Hosts {
		if h.SSH == facts.OK {
			r.Hosts[h.Name] = h.Files
		}
	}
	return gatekeeper.Find(c, r)
}
