package liveness

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/etcd/quorum"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/haproxy"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/gatekeeper"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates"
	"github.com/ha-install/ha-install/templates/timing"
)

const (
	// briefWatch is the least that we probe ourselves, because the cluster does not see a host with only its sshd up.
	briefWatch = 10 * time.Second
	// evidenceTimeout bounds the questions that only shorten a wait.
	evidenceTimeout = 5 * time.Second
)

// silence is for how long the cluster has not heard from a host. A source that has heard from it says 0, and one that
// cannot tell is nil. None uses the host's own clock.
type silence struct {
	master bool
	// planned means that the host may be silent on purpose, so its silence says nothing about a reboot.
	planned bool
	// node is the time since the node controller has marked its Node as unknown.
	node *time.Duration
	// lease is the time since an API server has stored its kubelet's lease.
	lease *time.Duration
	// balancers has, for each HAProxy that checks its API server, the time since that is down.
	balancers []time.Duration
}

// watch returns how long our own probes must find no sign of life. The silence so far counts if the node controller and a
// second source have seen it, and only as far as all sources agree. A master's second source must be a balancer, because
// its etcd and its API server outlive its kubelet.
func (s silence) watch() time.Duration {
	second := s.lease != nil
	if s.master {
		second = len(s.balancers) > 0
	}
	if s.planned || s.node == nil || !second {
		return quorum.MinDead
	}
	seen := append([]time.Duration{*s.node}, s.balancers...)
	if s.lease != nil {
		seen = append(seen, *s.lease)
	}
	agreed := max(slices.Min(seen), 0)
	return max(quorum.MinDead-agreed, briefWatch)
}

// readSilence asks the cluster about each host. What cannot be read is no evidence.
func readSilence(ctx context.Context, s *session.Session, lost []inventory.Host) []silence {
	ctx, cancel := timing.WithTimeout(ctx, evidenceTimeout, timing.SurveyTrips)
	defer cancel()
	// The clocks and the balancers come first, so that a slow answer makes no silence longer.
	now, clockKnown := earliestClock(ctx, s)
	views := readBalancers(ctx, s, lost)
	client, err := s.AnyAPI(ctx)
	return parallel.Map(lost, func(ih inventory.Host) silence {
		is := silence{master: ih.Role == inventory.RoleControlPlane, planned: plannedSilence(s.Admission().Found, ih.Name)}
		is.balancers = downFor(views, ih)
		if err == nil && clockKnown {
			is.node, is.lease = unknownFor(ctx, client, ih.Name, now), leaseAge(ctx, client, ih.Name, now)
		}
		return is
	})
}

func plannedSilence(found gatekeeper.Found, name string) bool {
	held := slices.ContainsFunc(found.Maintenance.Hosts, func(a state.Absence) bool { return a.Host == name && !a.Off })
	return held || found.Has(gatekeeper.Reboot) || found.Has(gatekeeper.Shutdown)
}

// earliestClock returns the time on the master whose clock is the furthest behind. Any of them may have written a time.
func earliestClock(ctx context.Context, s *session.Session) (_ time.Time, known bool) {
	read := func(ctx context.Context, _ inventory.Host, h host.Host) (int64, error) {
		out, err := h.Query(ctx, "date", "+%s")
		if err != nil {
			return 0, err
		}
		return strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
	}
	clocks, err := session.Gather(ctx, s, s.Connected(s.Cluster.ControlPlanes()), read)
	if err != nil || len(clocks) == 0 {
		return time.Time{}, false
	}
	return time.Unix(slices.Min(slices.Collect(maps.Values(clocks))), 0), true
}

func readBalancers(ctx context.Context, s *session.Session, lost []inventory.Host) map[string]haproxy.View {
	if !slices.ContainsFunc(lost, func(ih inventory.Host) bool { return ih.Role == inventory.RoleControlPlane }) {
		return nil
	}
	hosts := s.Cluster.Balancers()
	if s.Cluster.BalancesLocally() {
		hosts = s.Cluster.ControlPlanes()
	}
	backend := haproxy.Backend{Socket: templates.HAProxySocket, Name: templates.HAProxyBackend}
	views, _ := session.Gather(ctx, s, s.Connected(hosts), func(ctx context.Context, _ inventory.Host, h host.Host) (haproxy.View, error) {
		return backend.ReadState(ctx, h)
	})
	return views
}

// downFor skips a balancer that checks another address.
func downFor(views map[string]haproxy.View, ih inventory.Host) (all []time.Duration) {
	for _, v := range views {
		server, listed := v.Server(ih.Name)
		switch {
		case !listed || server.Address != ih.IP().String():
		case server.State == haproxy.Down:
			all = append(all, server.For.Duration())
		default:
			all = append(all, 0)
		}
	}
	return all
}

func unknownFor(ctx context.Context, client *kube.Client, name string, now time.Time) *time.Duration {
	n, err := client.CoreV1().Nodes().Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil
	}
	for _, c := range n.Status.Conditions {
		if c.Type == corev1.NodeReady && c.Status == corev1.ConditionUnknown && !c.LastTransitionTime.IsZero() {
			return new(now.Sub(c.LastTransitionTime.Time))
		}
	}
	return nil
}

// leaseAge uses the time that the API server notes with each write. The lease's renewTime is of the silent host's clock.
func leaseAge(ctx context.Context, client *kube.Client, name string, now time.Time) (age *time.Duration) {
	lease, err := client.CoordinationV1().Leases(kube.NodeLeases).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil
	}
	for _, write := range lease.ManagedFields {
		if write.Time != nil && (age == nil || now.Sub(write.Time.Time) < *age) {
			age = new(now.Sub(write.Time.Time))
		}
	}
	return age
}
