package endpoint

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// endpointProbe counts the results of one host's connections to the endpoint.
type endpointProbe struct {
	from        string
	answers     map[string]int // connections by the master that served them
	unexpected  map[string]int // connections to an unexpected server, by problem
	failures    int            // unanswered connections
	lastFailure string         // why the last of those failed
}

// tries is how many connections were made.
func (s endpointProbe) tries() int {
	n := s.failures
	for _, count := range s.answers {
		n += count
	}
	for _, count := range s.unexpected {
		n += count
	}
	return n
}

const (
	// probesPerBackend is how often a round robin reaches each backend. It is high enough that
	// random balancing rarely misses one.
	probesPerBackend = 6
	// maxProbeFailures ends a probe early, because each failure can take a full timeout.
	maxProbeFailures     = 3
	endpointProbeTimeout = 2 * time.Second
)

// probeEndpoint connects to the endpoint from the hosts in parallel, often enough to
// reach the given number of backends and a few unexpected ones.
func probeEndpoint(ctx context.Context, s *session.Session, from []inventory.Host, backends int) ([]endpointProbe, error) {
	ca, err := ClusterCA(ctx, s)
	if err != nil {
		return nil, err
	}
	byFingerprint, err := servingCertificates(ctx, s)
	if err != nil {
		return nil, err
	}
	probes := make([]endpointProbe, len(from))
	at := map[string]int{}
	for i, ih := range from {
		at[ih.Name] = i
	}
	err = s.Each(ctx, from, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		seen := endpointProbe{from: ih.Name, answers: map[string]int{}, unexpected: map[string]int{}}
		for range probesPerBackend * (backends + 1) {
			// In lockstep, the hosts would keep reaching the same backend of a round robin.
			if seen.failures == maxProbeFailures || !Stagger(ctx) {
				break
			}
			seen.add(handshakeEndpoint(ctx, h, s.Endpoint(), ca, byFingerprint))
		}
		probes[at[ih.Name]] = seen
		return nil
	})
	if err == nil {
		err = ctx.Err() // a cancelled probe is not a result
	}
	return probes, err
}

// handshakeResult is the result of one connection: the master that served it, the problem with
// an unexpected server, or the reason for no answer.
type handshakeResult struct{ master, other, silence string }

func (s *endpointProbe) add(e handshakeResult) {
	switch {
	case e.master != "":
		s.answers[e.master]++
	case e.other != "":
		s.unexpected[e.other]++
	default:
		s.failures++
		s.lastFailure = e.silence
	}
}

// handshakeEndpoint makes one TLS handshake with the endpoint.
func handshakeEndpoint(ctx context.Context, d kube.Dialer, endpoint string, ca *x509.CertPool, byFingerprint map[string]string) handshakeResult {
	ctx, cancel := timing.WithTimeout(ctx, endpointProbeTimeout, timing.RequestTrips)
	defer cancel()
	served, err := ServedFingerprint(ctx, d, endpoint, ca)
	if err == nil {
		if name := byFingerprint[served]; name != "" {
			return handshakeResult{master: name}
		}
		return handshakeResult{other: fmt.Sprintf("a server with a certificate of this cluster that is not a master in the inventory (SHA-256 %.12s): remove it from the backends", served)}
	}
	refused, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok || len(refused.UnverifiedCertificates) == 0 {
		return handshakeResult{silence: Describe(err)}
	}
	return handshakeResult{other: explainCertificateError(err, refused.UnverifiedCertificates, ca, byFingerprint)}
}

// explainCertificateError explains why a certificate was rejected and what to do. A foreign
// CA matters more than a missing name, but TLS checks the name first, so this checks the CA
// again.
func explainCertificateError(err error, chain []*x509.Certificate, ca *x509.CertPool, byFingerprint map[string]string) string {
	shown, between := chain[0], x509.NewCertPool()
	for _, c := range chain[1:] {
		between.AddCert(c)
	}
	whose := fmt.Sprintf("a server with a certificate of %q", shown.Subject.CommonName)
	if name := byFingerprint[fingerprint(shown.Raw)]; name != "" {
		whose = name
	}
	var name x509.HostnameError
	_, issued := shown.Verify(x509.VerifyOptions{Roots: ca, Intermediates: between})
	switch {
	case errors.As(issued, new(x509.UnknownAuthorityError)):
		return fmt.Sprintf("%s, issued by %q, which is not this cluster's CA: a stale backend, or one of another cluster; remove it from the backends", whose, shown.Issuer.CommonName)
	case errors.As(err, &name):
		names := append([]string(nil), shown.DNSNames...)
		for _, ip := range shown.IPAddresses {
			names = append(names, ip.String())
		}
		if len(names) == 0 {
			names = []string{"no name at all"}
		}
		return fmt.Sprintf("%s, which is not valid for %s but for %s: have the balancer pass TLS through to the API servers, whose certificates have the name",
			whose, name.Host, strings.Join(names, ", "))
	}
	return whose + ": " + err.Error()
}

// Stagger pauses for a random moment; false when ctx ended first.
func Stagger(ctx context.Context) bool { return phase.Pause(ctx, rand.N(30*time.Millisecond)) }

// Describe returns the text of a connection error, with one wording for all timeouts.
func Describe(err error) string {
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() || errors.Is(err, context.DeadlineExceeded) {
		return "no answer in time"
	}
	return err.Error()
}
