package endpoint

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/run/session"
)

// BalancerError lists the faults that keep hosts from joining through an external balancer.
type BalancerError struct {
	Endpoint string
	Found    []string
}

func (e *BalancerError) Error() string {
	return "the balancer at " + e.Endpoint + " is not ready for hosts to join through it\nwhy: " + strings.Join(e.Found, "\n     ") +
		"\nrun: the same command again, after fixing the balancer"
}

// A balancer sees a new API server only after its next health checks, so probes are
// retried. They are spaced out because each opens many connections.
const (
	externalBalancerTimeout  = 40 * time.Second
	externalBalancerInterval = 5 * time.Second
)

// ExternalBalancerWorks checks that the external balancer routes every host to the running API
// servers and to nothing else. It fails with a *BalancerError, without retrying if an
// unexpected server answers.
func ExternalBalancerWorks(s *session.Session) phase.Check {
	return phase.Check{Name: "the API servers at " + s.Endpoint() + ", from every host", Run: func(ctx context.Context) error {
		for began := time.Now(); ; {
			bad, definite, err := probeExternalBalancer(ctx, s)
			if err != nil || bad == nil {
				return err
			}
			if definite || time.Since(began) > externalBalancerTimeout || !phase.Pause(ctx, externalBalancerInterval) {
				return phase.Final(bad)
			}
			phase.Await(ctx, bad.Error())
		}
	}}
}

// probeExternalBalancer probes the balancer once. definite means that retrying would not help.
func probeExternalBalancer(ctx context.Context, s *session.Session) (bad *BalancerError, definite bool, err error) {
	serving, err := servingMasters(ctx, s)
	if err != nil {
		return nil, false, err
	}
	probes, err := probeEndpoint(ctx, s, s.Connected(s.Cluster.Nodes()), len(serving))
	if err != nil {
		return nil, false, err
	}
	found := balancerFaults(probes, serving)
	if len(found) == 0 {
		return nil, false, nil
	}
	definite = slices.ContainsFunc(probes, func(s endpointProbe) bool { return len(s.unexpected) > 0 })
	return &BalancerError{s.Endpoint(), found}, definite, nil
}

// VerifyExternalBalancer checks the external balancer before the first join. It runs after kubeadm
// init, because the balancer needs an API server to route to.
func VerifyExternalBalancer(s *session.Session) phase.Phase {
	return phase.Phase{Name: "balancer", Gate: []phase.Check{ExternalBalancerWorks(s)}}
}

// WithBalancerFaults adds the external balancer's faults to a kubeadm init error, since kubeadm
// reaches its API server through the balancer.
func WithBalancerFaults(ctx context.Context, s *session.Session, err error) error {
	var bad *BalancerError
	if err != nil && s.ExternalBalancer() && errors.As(ExternalBalancerWorks(s).Run(ctx), &bad) {
		return errors.Join(bad, err)
	}
	return err
}

// servingMasters returns the masters whose API server is ready, bypassing the balancer.
func servingMasters(ctx context.Context, s *session.Session) ([]string, error) {
	masters := s.Connected(s.Cluster.ControlPlanes())
	failed := parallel.Map(masters, func(ih inventory.Host) error {
		return s.WithAPIOf(ih, func(ctx context.Context, client *kube.Client) error { return client.Readyz(ctx) })(ctx)
	})
	var serving []string
	for i, ih := range masters {
		if failed[i] == nil {
			serving = append(serving, ih.Name)
		}
	}
	if len(serving) == 0 {
		return nil, fmt.Errorf("no API server is ready: %w", phase.Join(failed...))
	}
	return serving, nil
}

// balancerFaults turns the hosts' probe results into one sentence per balancer fault. serving lists
// the masters that should have answered.
func balancerFaults(probes []endpointProbe, serving []string) []string {
	var found []string
	reached, failed := map[string]bool{}, 0
	others, hosts := map[string]int{}, map[string][]string{} // by unexpected responder
	for _, s := range probes {
		for name := range s.answers {
			reached[name] = true
		}
		for what, n := range s.unexpected {
			others[what] += n
			hosts[what] = append(hosts[what], s.from)
		}
		failed += s.failures
	}
	for _, what := range slices.Sorted(maps.Keys(others)) {
		found = append(found, fmt.Sprintf("from %s: %d connections reach %s", strings.Join(hosts[what], ", "), others[what], what))
	}
	if len(reached) == 0 && len(found) == 0 {
		return []string{fmt.Sprintf("no host reaches an API server there (%s), though %s runs: add port 6443 of every master to its backends, and check its health checks and the network path",
			probes[0].lastFailure, strings.Join(serving, ", "))}
	}
	for _, s := range probes {
		if s.failures > 0 {
			found = append(found, s.describeFailures(reached, serving))
		}
	}
	for _, name := range serving {
		if !reached[name] && failed == 0 {
			found = append(found, "no connection reaches "+name+", although its API server is ready: add it to the backends, or look at its health check")
		}
	}
	return found
}

// describeFailures describes a host's failed connections and their likely cause.
func (s endpointProbe) describeFailures(reached map[string]bool, serving []string) string {
	count := fmt.Sprintf("%s: %d of %d connections failed (%s)", s.from, s.failures, s.tries(), s.lastFailure)
	switch own := slices.Contains(serving, s.from); {
	case own && s.answers[s.from] == 0 && reached[s.from]:
		return count + ", and it never reaches itself, although other hosts reach it: the balancer cannot hairpin; have it connect from an address of its own (source NAT), not from the client's"
	case len(s.answers) == 0:
		return count + ": check the network path and the balancer's access rules"
	}
	return count + ": a backend that does not answer is in rotation; have the balancer check GET /readyz of each"
}
