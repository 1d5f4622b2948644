package status

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/addons"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/internal/gatekeeper"
	"github.com/ha-install/ha-install/provision/internal/handedit"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/units"
	"github.com/ha-install/ha-install/templates/timing"
)

// Collect probes everything in parallel and changes nothing. It never fails: missing
// answers are part of the result. It waits a limited time for hosts that are still
// connecting, while it queries the others.
func Collect(ctx context.Context, s *session.Session) Status {
	began := s.RoundStart()
	st := newStatus(s.Cluster, began)
	st.limit = s.ScaleTimeout(timing.StatusBudget)
	ctx = timing.WithPatience(ctx, patience(s))
	ctx, stop := context.WithDeadline(ctx, s.RoundDeadline(began, st.limit))
	defer stop()
	logs := &logReader{session: s, ctx: ctx, hosts: map[string]*hostLogs{}}
	looking, enough := context.WithDeadline(ctx, s.RoundDeadline(began, s.ScaleTimeout(timing.StatusEtcdBudget)))
	defer enough()
	asked, cancel := context.WithDeadline(ctx, s.RoundDeadline(began, s.ScaleTimeout(timing.StatusHostBudget)))
	defer cancel()
	var wg, apis sync.WaitGroup
	wg.Go(func() {
		st.Quorum = s.Etcd.ProbeSettled(looking, etcd.Options{ReadOnly: true, Disk: true, Inputs: true})
	})
	ready := make(chan *kube.Client, len(st.Hosts))
	probes, configs := newMasterProbes(s.Cluster), &handedit.Configs{Cluster: s.Cluster}
	for i, ih := range s.Cluster.Spec.Hosts {
		st.Hosts[i] = HostStatus{Name: ih.Name, Role: ih.Role, Zone: ih.Zone, Balances: s.Cluster.Balances(ih), SSH: OK}
		st.Hosts[i].LocalBalancer, st.Hosts[i].address = s.Cluster.HasLocalBalancer(ih), ih.IP().String()
		checks := &hostChecks{session: s, ih: ih, st: &st.Hosts[i], logs: logs, configs: configs}
		wg.Go(func() { checks.run(asked, probes) })
		if ih.Role == inventory.RoleControlPlane {
			apis.Go(func() {
				if st.Hosts[i].APIServer = apiServerStatus(asked, s, ih, ready); st.Hosts[i].APIServer != OK {
					logs.request(ih)
				}
			})
		}
	}
	wg.Go(func() { apis.Wait(); close(ready) })
	var known apiState
	var reading gatekeeper.Reading
	wg.Go(func() {
		known = queryAPIState(asked, ready)
		if known.client != nil {
			wg.Go(func() { st.extensions = findDeadExtensions(looking, known.client) })
			wg.Go(func() { st.Addons = addons.States(looking, known.client, withNetwork(s.Cluster)) })
			wg.Go(func() { reading.API, _ = gatekeeper.ReadAPI(looking, known.client) }) // the hosts' files stand in
			wg.Go(func() { st.edits = editedConfigMaps(looking, known.client, configs) })
			wg.Go(func() { st.lacksKubeProxy = known.lacksKubeProxy(looking, s.Cluster.Spec.Network.CNI) })
			wg.Go(func() { st.plugin = checkPlugin(looking, s.Cluster, known.client) })
		}
		st.DNS = dnsStatus(looking, s, known)
	})
	wg.Go(func() { st.Endpoint = endpointStatus(asked, s, probes) })
	wg.Wait()
	known.addTo(asked, s, &st)
	logs.finish(&st)
	if distance := timing.LinkOf(ctx).Distance(); distance >= timing.SlowLink {
		st.LinkRoundTrip = units.Seconds(distance.Round(time.Millisecond))
	}
	st.found, st.Running = st.find(s.Cluster, reading), runningOperations(st.Hosts)
	st.cordons = findCordons(s.Cluster, st.found, known.nodes)
	st.Took = units.Seconds(time.Since(began).Round(time.Millisecond))
	st.Evaluate()
	return st
}

// patience is the user's timeout as a multiple of the default for that many hosts.
func patience(s *session.Session) float64 {
	return float64(s.ScaleTimeout(timing.StatusBudget)) / float64(timing.ForHosts(timing.StatusBudget, len(s.Cluster.Spec.Hosts)))
}

func (a apiState) addTo(ctx context.Context, s *session.Session, st *Status) {
	for i, l := range a.leaders {
		a.leaders[i].Node, _ = s.MasterByHostname(ctx, l.Node)
	}
	a.fill(st, s.Cluster.Spec.Network.CNI.Plugin)
	if a.client != nil {
		compareNodes(st, s.Cluster, a.nodes)
	}
}

func newStatus(c *inventory.Cluster, began time.Time) Status {
	return Status{
		Schema:         Schema,
		Cluster:        c.Metadata.Name,
		At:             began.UTC(),
		Hosts:          make([]HostStatus, len(c.Spec.Hosts)),
		backupInterval: c.Spec.Backup.Every(),
		backupCron:     c.Spec.Backup.Cron(),
		lifetime:       c.CertificateLifetime(),
		adopted:        c.IsAdopted(),
	}
}

// runningOperations groups the locked hosts by operation.
func runningOperations(hosts []HostStatus) []Running {
	var all []Running
	for _, h := range hosts {
		if h.held == nil {
			continue
		}
		i := slices.IndexFunc(all, func(r Running) bool { return r.Operation == h.held.Holder.Operation })
		if i < 0 {
			i, all = len(all), append(all, Running{Holder: h.held.Holder})
		}
		all[i].Hosts = append(all[i].Hosts, h.Name)
		all[i].Age = max(all[i].Age, units.Seconds(h.held.Age))
	}
	return all
}
