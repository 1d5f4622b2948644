package provision

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/host"
	"github.com/ha-install/ha-install/provision/kube"
)

// sight counts the results of one host's connections to the endpoint.
type sight struct {
	from     string
	answers  map[string]int // connections by the master that served them
	others   map[string]int // connections to an unexpected server, by problem
	silences int            // unanswered connections
	silence  string         // why the last of those failed
}

// tries is how many connections were made.
func (s sight) tries() int {
	n := s.silences
	for _, count := range s.answers {
		n += count
	}
	for _, count := range s.others {
		n += count
	}
	return n
}

const (
	// sightsOfEach is how often a round robin reaches each backend. It is high enough that
	// random balancing rarely misses one.
	sightsOfEach = 6
	// silencesEnough ends a probe early, because each failure can take a full timeout.
	silencesEnough = 3
	sightTimeout   = 2 * time.Second
)

// lookAtEndpoint connects to the endpoint from the hosts in parallel, often enough to
// reach the given number of backends and a few unexpected ones.
func (s *Site) lookAtEndpoint(ctx context.Context, from []inventory.Host, backends int) ([]sight, error) {
	ca, err := s.clusterCA(ctx)
	if err != nil {
		return nil, err
	}
	byPrint, err := s.servingCertificates(ctx)
	if err != nil {
		return nil, err
	}
	sights := make([]sight, len(from))
	at := map[string]int{}
	for i, ih := range from {
		at[ih.Name] = i
	}
	err = s.onAll(ctx, from, func(ctx context.Context, ih inventory.Host, h host.Host) error {
		seen := sight{from: ih.Name, answers: map[string]int{}, others: map[string]int{}}
		for range sightsOfEach * (backends + 1) {
			// In lockstep, the hosts would keep reaching the same backend of a round robin.
			if seen.silences == silencesEnough || !stagger(ctx) {
				break
			}
			seen.add(meet(ctx, h, s.endpoint(), ca, byPrint))
		}
		sights[at[ih.Name]] = seen
		return nil
	})
	if err == nil {
		err = ctx.Err() // a cancelled probe is not a result
	}
	return sights, err
}

// encounter is the result of one connection: the master that served it, the problem with
// an unexpected server, or the reason for no answer.
type encounter struct{ master, other, silence string }

func (s *sight) add(e encounter) {
	switch {
	case e.master != "":
		s.answers[e.master]++
	case e.other != "":
		s.others[e.other]++
	default:
		s.silences++
		s.silence = e.silence
	}
}

// meet makes one TLS handshake with the endpoint.
func meet(ctx context.Context, d kube.Dialer, endpoint string, ca *x509.CertPool, byPrint map[string]string) encounter {
	ctx, cancel := context.WithTimeout(ctx, sightTimeout)
	defer cancel()
	print, err := serving(ctx, d, endpoint, ca)
	if err == nil {
		if name := byPrint[print]; name != "" {
			return encounter{master: name}
		}
		return encounter{other: fmt.Sprintf("a server with a certificate of this cluster that is not a master in the inventory (SHA-256 %.12s): remove it from the backends", print)}
	}
	var refused *tls.CertificateVerificationError
	if !errors.As(err, &refused) || len(refused.UnverifiedCertificates) == 0 {
		return encounter{silence: endpointError(err)}
	}
	return encounter{other: mismatch(err, refused.UnverifiedCertificates[0], ca, byPrint)}
}

// mismatch explains why a certificate was rejected and what to do. A foreign CA matters
// more than a missing name, but TLS checks the name first, so this checks the CA again.
func mismatch(err error, shown *x509.Certificate, ca *x509.CertPool, byPrint map[string]string) string {
	whose := fmt.Sprintf("a server with a certificate of %q", shown.Subject.CommonName)
	if name := byPrint[fingerprint(shown.Raw)]; name != "" {
		whose = name
	}
	var name x509.HostnameError
	var authority x509.UnknownAuthorityError
	_, issued := shown.Verify(x509.VerifyOptions{Roots: ca})
	switch {
	case errors.As(issued, &authority):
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
