package status

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/balancer"
	"github.com/ha-install/ha-install/provision/clusterdns"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/haproxy"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/quorum"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/state"
	"github.com/ha-install/ha-install/provision/system"
	"github.com/ha-install/ha-install/provision/units"
	"github.com/ha-install/ha-install/templates/timing"
)

// Schema is the version of the JSON form of a Status. It increases when a field
// changes meaning or is removed, not when one is added.
const Schema = 1

// Status is the state of the cluster, as seen from all hosts at once.
type Status struct {
	Schema     int               `json:"schema"`
	Cluster    string            `json:"cluster"`
	At         time.Time         `json:"at"`
	Took       units.Seconds     `json:"tookSeconds"` // connecting included
	State      quorum.State      `json:"state"`       // overall: a PASS quorum with other problems is DEGRADED
	Quorum     quorum.Verdict    `json:"quorum"`
	Operations []quorum.Decision `json:"operations"` // whether each membership operation is allowed now
	Endpoint   Endpoint          `json:"endpoint"`
	Hosts      []HostStatus      `json:"hosts"`
	// DNS is nil when no API server answered, or the cluster has no Service kube-dns.
	DNS *clusterdns.Report `json:"dns,omitempty"`
	// Running lists the operations that hold host locks. There are several only while they
	// contend.
	Running   []Running    `json:"running,omitempty"`
	Leaders   []LeaderName `json:"leaders,omitempty"`
	LeaderErr string       `json:"leaderError,omitempty"`
	// Problems make the State DEGRADED at least; Warnings do not. A sentence each.
	Problems []string `json:"problems"`
	Warnings []string `json:"warnings"`
	// Thresholds lists the crossed thresholds, including the quorum's.
	Thresholds []quorum.Crossing `json:"thresholds"`
	// Backups describes scheduled backups; nil if no master has the timer.
	Backups *ScheduledBackups `json:"scheduledBackups,omitempty"`
	// Changes lists what changed since the previous round, if any.
	Changes []Change `json:"changes,omitempty"`

	backupInterval time.Duration // the inventory's backup interval; 0 for none
}

// Running is an operation in progress, according to the host locks.
type Running struct {
	host.Holder
	Hosts []string      `json:"hosts"`
	Age   units.Seconds `json:"ageSeconds"` // age of the oldest lock, by its host's clock
}

// LeaderName says which node leads a component.
type LeaderName struct {
	Component string `json:"component"`
	Node      string `json:"node"`
}

// Endpoint is the status of the address that clients connect to.
type Endpoint struct {
	Address  string   `json:"address"`
	Backends []string `json:"backends,omitempty"` // masters that answered there
	Via      string   `json:"via,omitempty"`      // the first host from which it was reached
	Err      string   `json:"error,omitempty"`    // why no host reached it
	// From is the endpoint as each control plane node sees it. It reveals a balancer that
	// cannot route a backend's connection back to it (hairpinning).
	From []EndpointView `json:"from,omitempty"`
	// Operator is the endpoint as seen from the local machine, which need not reach it.
	Operator *EndpointView `json:"operator,omitempty"`
}

// EndpointView is the endpoint as one machine sees it.
type EndpointView struct {
	Host     string   `json:"host"`
	Backends []string `json:"backends,omitempty"`
	Err      string   `json:"error,omitempty"`
}

// HostStatus is the status of one host. An empty string means not checked; "ok" means healthy.
type HostStatus struct {
	Name              string            `json:"name"`
	Role              inventory.Role    `json:"role"`
	Balances          bool              `json:"balances,omitempty"` // it should run haproxy and keepalived
	SSH               string            `json:"ssh"`
	APIServer         string            `json:"apiserver,omitempty"`
	ControllerManager string            `json:"controllerManager,omitempty"`
	Scheduler         string            `json:"scheduler,omitempty"`
	Kubelet           string            `json:"kubelet,omitempty"`
	Node              string            `json:"node,omitempty"`          // "Ready", or why not
	Version           string            `json:"version,omitempty"`       // of the kubelet
	Pods              map[string]string `json:"pods,omitempty"`          // static pods by component
	NetworkPolicy     string            `json:"networkPolicy,omitempty"` // the pod that enforces policies
	EtcdDataGone      bool              `json:"etcdDataGone,omitempty"`
	Units             map[string]string `json:"units,omitempty"` // haproxy, keepalived
	HoldsVIP          bool              `json:"holdsVIP,omitempty"`
	// Backend is the state of the API servers in this host's HAProxy. It is nil if HAProxy
	// did not answer; BackendErr says why.
	Backend    *haproxy.View `json:"backend,omitempty"`
	BackendErr string        `json:"backendError,omitempty"`

	BootID string        `json:"bootID,omitempty"`
	Uptime units.Seconds `json:"uptimeSeconds,omitempty"`
	// Clock is nil if the host's clock could not be read.
	Clock        *Clock   `json:"clock,omitempty"`
	Disks        []Disk   `json:"disks,omitempty"`
	Certificates []Expiry `json:"certificates,omitempty"` // soonest first
	Expires      *Expiry  `json:"firstExpiry,omitempty"`
	// Schedule is a master's backup schedule status; nil if it has no schedule.
	Schedule *ScheduleStatus `json:"schedule,omitempty"`

	held *host.BusyError
	note *state.RestoreNote // the host's restore note, if any
}

// Clock compares a host's clock with the local one.
type Clock struct {
	Offset units.Seconds `json:"offsetSeconds"` // positive is ahead
	Within units.Seconds `json:"withinSeconds"` // uncertainty from the round trip
}

// OK is the state of a component that is healthy.
const OK = "ok"

// Collect probes everything in parallel and changes nothing. It never fails: missing
// answers are part of the result. It waits a limited time for hosts that are still
// connecting, while it queries the others.
func Collect(ctx context.Context, s *session.Session) Status {
	began := s.RoundStart()
	st := Status{Schema: Schema, Cluster: s.Cluster.Metadata.Name, At: began.UTC(), Hosts: make([]HostStatus, len(s.Cluster.Spec.Hosts)), backupInterval: s.Cluster.Spec.Backup.Every()}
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
		st.EtcdDataGone, st.Disks, st.Certificates = p.etcdEmpty, p.disks, p.certificates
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

func statusText(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return "no answer in time"
	}
	if err != nil {
		return err.Error()
	}
	return OK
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

// apiServerStatus checks a master's API server and, if it is ready, sends its client to ready.
func apiServerStatus(ctx context.Context, s *session.Session, ih inventory.Host, ready chan<- *kube.Client) string {
	if _, err := s.Host(ih.Name); err != nil {
		return "" // already reported
	}
	client, err := s.API(ctx, ih)
	if err == nil {
		err = client.Readyz(ctx)
	}
	if err == nil {
		ready <- client
	}
	return statusText(err)
}

// minOffset returns the lower bound of the clock's absolute offset.
func (c Clock) minOffset() time.Duration {
	return max(time.Duration(c.Offset), -time.Duration(c.Offset)) - time.Duration(c.Within)
}

// String reads "+0.120 s".
func (c Clock) String() string { return fmt.Sprintf("%+.3f s", time.Duration(c.Offset).Seconds()) }
