package status

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/state"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/provision/units"
	"github.com/ha-install/ha-install/templates/timing"
)

// Collect probes everything in parallel and changes nothing. It never fails: missing
// answers are part of the result. It waits a limited time for hosts that are still
// connecting, while it queries the others.
func Collect(ctx context.Context, s *session.Session) Status {
	began := s.RoundStart()
	st := Status{
		Schema:         Schema,
		Cluster:        s.Cluster.Metadata.Name,
		At:             began.UTC(),
		Hosts:          make([]HostStatus, len(s.Cluster.Spec.Hosts)),
		backupInterval: s.Cluster.Spec.Backup.Every(),
	}
	looking, enough := context.WithDeadline(ctx, began.Add(s.ScaleTimeout(timing.StatusEtcdBudget)))
	defer enough()
	asked, cancel := context.WithDeadline(ctx, began.Add(s.ScaleTimeout(timing.StatusHostBudget)))
	defer cancel()
	var wg, apis sync.WaitGroup
	wg.Go(func() {
		st.Quorum = s.Etcd.ProbeSettled(looking, etcd.Options{ReadOnly: true, Disk: true, Inputs: true})
	})
	ready := make(chan *kube.Client, len(st.Hosts))
	probes := newMasterProbes(s.Cluster)
	for i, ih := range s.Cluster.Spec.Hosts {
		st.Hosts[i] = HostStatus{Name: ih.Name, Role: ih.Role, Balances: s.Cluster.Balances(ih), SSH: OK}
		wg.Go(func() { collectHostStatus(asked, s, ih, &st.Hosts[i], probes) })
		if ih.Role == inventory.RoleControlPlane {
			apis.Go(func() { st.Hosts[i].APIServer = apiServerStatus(asked, s, ih, ready) })
		}
	}
	wg.Go(func() {
		apis.Wait()
		close(ready)
	})
	var known apiState
	wg.Go(func() {
		known = queryAPIState(asked, ready)
		st.DNS = dnsStatus(looking, s, known)
	})
	wg.Go(func() { st.Endpoint = endpointStatus(asked, s, probes) })
	wg.Wait()
	for i, l := range known.leaders {
		known.leaders[i].Node, _ = s.MasterByHostname(asked, l.Node)
	}
	known.fill(&st, s.Cluster.Spec.Network.CNI.Plugin)
	st.Running = runningOperations(st.Hosts)
	st.Took = units.Seconds(time.Since(began).Round(time.Millisecond))
	st.Evaluate()
	return st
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

// collectHostStatus asks one host everything that needs no API server.
func collectHostStatus(ctx context.Context, s *session.Session, ih inventory.Host, st *HostStatus, probes *masterProbes) {
	h, err := s.Host(ih.Name)
	if err != nil {
		st.SSH = err.Error()
		probes.put(ih.Name, nil)
		return
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		p, err := probeHost(ctx, h, ih.Role)
		if err != nil {
			probes.put(ih.Name, nil)
			if isNoAnswer(err) {
				st.SSH = "connected, but a command got no answer: " + err.Error()
			}
			return
		}
		probes.put(ih.Name, &p)
		st.BootID, st.Uptime = p.bootID, units.Seconds(p.uptime)
		st.Clock = &Clock{Offset: units.Seconds(p.offset), Within: units.Seconds(p.offsetUncertainty)}
		st.EtcdDataGone, st.Disks, st.Certificates, st.pending = p.etcdEmpty, p.disks, p.certificates, p.pending
		if len(p.certificates) > 0 {
			st.Expires = &p.certificates[0]
		}
	})
	wg.Go(func() { st.held, _ = h.Holder(ctx) }) // other probes report an unresponsive host
	if st.Balances {
		wg.Go(func() { balancerStatus(ctx, s, h, st) })
	}
	switch ih.Role {
	case inventory.RoleLoadBalancer:
	case inventory.RoleControlPlane:
		wg.Go(func() { st.ControllerManager = statusText(kube.ControllerManagerHealthz(ctx, h)) })
		wg.Go(func() { st.Scheduler = statusText(kube.SchedulerReadyz(ctx, h)) })
		wg.Go(func() { st.Schedule, _ = readScheduleStatus(ctx, h) }) // a warning at most; other probes report an unresponsive host
		wg.Go(func() { st.note, _ = state.ReadRestoreNote(ctx, h) })
		fallthrough
	default:
		wg.Go(func() { st.Kubelet = statusText(kube.KubeletHealthz(ctx, h)) })
	}
	wg.Wait()
}

// isNoAnswer reports whether err means that a host did not answer at all.
func isNoAnswer(err error) bool {
	var unreachable *host.UnreachableError
	return errors.As(err, &unreachable) || errors.Is(err, host.ErrConnectionLost) || errors.Is(err, context.DeadlineExceeded)
}

func balancerStatus(ctx context.Context, s *session.Session, h host.Reader, st *HostStatus) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	st.Units = map[string]string{}
	for _, unit := range []string{"haproxy", "keepalived"} {
		wg.Go(func() {
			up, err := system.UnitActive(ctx, h, unit)
			state := statusText(err)
			if err == nil && !up {
				state = "not active"
			}
			mu.Lock()
			defer mu.Unlock()
			st.Units[unit] = state
		})
	}
	wg.Go(func() {
		v, err := balancer.APIServerBackend.ReadState(ctx, h)
		if err != nil {
			st.BackendErr = statusText(err)
			return
		}
		st.Backend = &v
	})
	if vip := s.Cluster.Spec.LoadBalancer.VIP; vip != "" {
		wg.Go(func() {
			_, err := system.InterfaceOf(ctx, h, vip)
			st.HoldsVIP = err == nil
		})
	}
	wg.Wait()
}
