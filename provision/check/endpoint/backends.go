package endpoint

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// handshakeTimeout bounds one TLS handshake with the endpoint.
const handshakeTimeout = 5 * time.Second

// ServedFingerprint makes a TLS handshake with address, verified against the CA, and
// returns the SHA-256 of the certificate served: each API server has its own,
// so it tells which backend answered.
func ServedFingerprint(ctx context.Context, d kube.Dialer, address string, ca *x509.CertPool) (string, error) {
	ctx, cancel := timing.WithTimeout(ctx, handshakeTimeout, timing.HandshakeTrips)
	defer cancel()
	name, _, err := net.SplitHostPort(address)
	if err != nil {
		return "", err
	}
	certificate, err := Handshake(ctx, d, address, &tls.Config{RootCAs: ca, ServerName: name, MinVersion: tls.VersionTLS12})
	if err != nil {
		return "", err
	}
	return fingerprint(certificate.Raw), nil
}

// Handshake makes one TLS handshake and returns the peer's certificate.
func Handshake(ctx context.Context, d kube.Dialer, address string, config *tls.Config) (*x509.Certificate, error) {
	raw, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(raw, config)
	defer conn.Close()
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	return conn.ConnectionState().PeerCertificates[0], nil
}

func fingerprint(der []byte) string {
	digest := sha256.Sum256(der)
	return hex.EncodeToString(digest[:])
}

// ClusterCA reads the cluster's CA certificate from the first master that has it.
func ClusterCA(ctx context.Context, s *session.Session) (*x509.CertPool, error) {
	var seen []error
	for _, ih := range s.Connected(s.Cluster.ControlPlanes()) {
		data, err := s.On(ih.Name).ReadFile(ctx, path.Join(kubehost.PKIDir, "ca.crt"))
		if err != nil {
			seen = append(seen, err)
			continue
		}
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(data) {
			return nil, fmt.Errorf("%s: %s/ca.crt holds no certificate", ih.Name, kubehost.PKIDir)
		}
		return pool, nil
	}
	return nil, fmt.Errorf("no master has the cluster's CA: %w", errors.Join(seen...))
}

// servingCertificates maps the fingerprint of each master's serving
// certificate to the master's name; a master that has none yet is left out.
func servingCertificates(ctx context.Context, s *session.Session) (map[string]string, error) {
	names := map[string]string{}
	for _, ih := range s.Connected(s.Cluster.ControlPlanes()) {
		data, err := s.On(ih.Name).ReadFile(ctx, path.Join(kubehost.PKIDir, "apiserver.crt"))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", ih.Name, err)
		}
		block, _ := pem.Decode(data)
		if block == nil {
			return nil, fmt.Errorf("%s: %s/apiserver.crt holds no certificate", ih.Name, kubehost.PKIDir)
		}
		names[fingerprint(block.Bytes)] = ih.Name
	}
	return names, nil
}

// answeringBackends opens up to tries connections from h to the endpoint, and returns the
// masters that answered. It stops once all have.
func answeringBackends(ctx context.Context, s *session.Session, h host.Reader, tries int) ([]string, error) {
	ca, err := ClusterCA(ctx, s)
	if err != nil {
		return nil, err
	}
	byFingerprint, err := servingCertificates(ctx, s)
	if err != nil {
		return nil, err
	}
	// From far away, hosts that connect one by one stay in lockstep. Each would then keep reaching the
	// same backend of a round robin.
	atOnce := 1
	if timing.LinkOf(ctx).Far() {
		atOnce = max(1, 2*len(byFingerprint))
	}
	answered := map[string]bool{}
	for ; tries > 0; tries -= atOnce {
		all, err := servedFingerprints(ctx, h, s.Endpoint(), ca, atOnce)
		if err != nil {
			return nil, err
		}
		for _, served := range all {
			name, known := byFingerprint[served]
			if !known {
				return nil, fmt.Errorf("a backend that is not a master in the inventory answers at %s: certificate %s", s.Endpoint(), served)
			}
			answered[name] = true
		}
		if len(answered) == len(byFingerprint) {
			break
		}
	}
	return slices.Sorted(maps.Keys(answered)), nil
}

// servedFingerprints makes n handshakes at once.
func servedFingerprints(ctx context.Context, d kube.Dialer, address string, ca *x509.CertPool, n int) ([]string, error) {
	return parallel.Try(parallel.All, slices.Repeat([]string{address}, n), func(address string) (string, error) {
		return ServedFingerprint(ctx, d, address, ca)
	})
}

// CheckAllBackendsAnswer checks that ih reaches every master through the endpoint. This detects a
// balancer that cannot route a backend's connection back to that backend (hairpin).
func CheckAllBackendsAnswer(ctx context.Context, s *session.Session, ih inventory.Host) error {
	masters := s.Remaining(s.Cluster.ControlPlanes())
	seen, err := answeringBackends(ctx, s, s.On(ih.Name), 8*len(masters))
	if err != nil {
		return fmt.Errorf("%s: endpoint %s: %w", ih.Name, s.Endpoint(), err)
	}
	if len(seen) < len(masters) {
		return fmt.Errorf("%s: at the endpoint %s only %s answered, wanted all %d masters", ih.Name, s.Endpoint(), strings.Join(seen, ", "), len(masters))
	}
	return nil
}

// ServedCertificateTimeout bounds the handshake with one process.
const ServedCertificateTimeout = 3 * time.Second
