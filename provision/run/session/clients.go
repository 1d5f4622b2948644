package session

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"embed"
	"errors"
	"fmt"
	"net"
	"path"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/shell"
	"github.com/ha-install/ha-install/provision/etcd"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/run/state"
	"github.com/ha-install/ha-install/templates/timing"
)

//go:embed *.sh
var scripts embed.FS

// expiresSoon is longer than any step keeps a client.
const expiresSoon = 24 * time.Hour

// API returns a client for a host's API server, using the host's admin kubeconfig. A certificate that expires
// soon may be renewed during the run, by an upgrade or by the host's timer, so its file is read each time.
func (s *Session) API(ctx context.Context, ih inventory.Host) (*kube.Client, error) {
	s.mu.Lock()
	cached := s.apis[ih.Name]
	s.mu.Unlock()
	if cached != nil && !cached.ExpiresWithin(expiresSoon) {
		return cached, nil
	}
	h := s.On(ih.Name)
	kubeconfig, err := h.ReadFile(ctx, kubehost.AdminConf)
	if err != nil {
		return nil, failure.OnHost(ih.Name, err)
	}
	if cached != nil && cached.Uses(kubeconfig) {
		return cached, nil
	}
	client, err := kube.NewClientOver(timing.LinkOf(ctx), h, net.JoinHostPort(ih.IP().String(), layout.APIPort), kubeconfig, s.checkMayChange)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", ih.Name, err)
	}
	s.mu.Lock()
	s.apis[ih.Name] = client
	s.mu.Unlock()
	return client, nil
}

// AnyAPI returns a client for the first API server that is ready.
func (s *Session) AnyAPI(ctx context.Context) (*kube.Client, error) {
	var seen []error
	for _, ih := range s.Connected(s.Cluster.ControlPlanes()) {
		client, err := s.API(ctx, ih)
		if err == nil {
			err = client.ReadyzCached(ctx)
		}
		if err == nil {
			return client, nil
		}
		seen = append(seen, err)
	}
	if len(seen) == 0 {
		return nil, errors.New("no control plane host is reachable")
	}
	return nil, unreadyError{phase.Join(seen...)}
}

type unreadyError struct{ seen error }

func (e unreadyError) Error() string { return "no API server is ready: " + e.seen.Error() }

func (e unreadyError) Unwrap() error { return e.seen }

// Transient makes the runner ask again: a node that joins can keep a small master busy for a while.
func (unreadyError) Transient() {}

// Endpoint is the address that clients use for the API, "host:port".
func (s *Session) Endpoint() string { return s.Cluster.Spec.Endpoint.Address() }

// ExternalBalancer reports whether the user provides the balancer.
func (s *Session) ExternalBalancer() bool {
	return s.Cluster.Spec.LoadBalancer.Mode == inventory.BalancerExternal
}

// ForgetClients drops the cached etcd and API clients of a host with new certificates.
func (s *Session) ForgetClients(name string) {
	s.Etcd.Forget(name)
	s.mu.Lock()
	delete(s.apis, name)
	s.mu.Unlock()
}

// PreloadScript reads the file that its argument names into the page cache.
var PreloadScript = shell.Script(scripts, "session/preload.sh", nil)

// etcdClientFor returns an etcd client for all masters of c, including those outside the
// session. Their members would otherwise appear to match no inventory host. The client
// reaches each member through its host's SSH connection.
func (s *Session) etcdClientFor(c *inventory.Cluster) *etcd.Members {
	var targets []etcd.Target
	for _, ih := range c.ControlPlanes() {
		targets = append(targets, etcd.Target{
			Name: ih.Name, PeerURL: layout.PeerURL(ih), ClientURL: "https://" + layout.LocalEtcd(ih.Family()),
			MetricsURL: "http://" + net.JoinHostPort(ih.Family().Loopback(), "2381") + "/metrics",
			Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
				if err := s.silent.timeout(network, address); err != nil {
					return nil, err
				}
				return s.On(ih.Name).DialContext(ctx, network, address)
			},
			TLS: func(ctx context.Context) (*tls.Config, error) { return s.EtcdTLS(ctx, ih) },
			Preload: func(ctx context.Context) error {
				_, err := s.On(ih.Name).Query(ctx, "sh", "-c", PreloadScript, "ha-install-preload", layout.EtcdMemberDir+"/snap/db")
				return err
			},
		})
	}
	return etcd.NewMembers(targets, s.checkMayChange)
}

// EtcdTLS reads the host's own health check certificate, which kubeadm makes
// for this use.
func (s *Session) EtcdTLS(ctx context.Context, ih inventory.Host) (*tls.Config, error) {
	cfg, err := EtcdClientTLS(ctx, s.On(ih.Name))
	return cfg, failure.OnHost(ih.Name, err)
}

// EtcdClientTLS builds a TLS configuration from a master's etcd CA and health check certificate.
func EtcdClientTLS(ctx context.Context, h state.FileReader) (*tls.Config, error) {
	pem, err := parallel.Try(parallel.All, []string{"etcd/ca.crt", "etcd/healthcheck-client.crt", "etcd/healthcheck-client.key"}, func(name string) ([]byte, error) {
		return h.ReadFile(ctx, path.Join(kubehost.PKIDir, name))
	})
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(pem[1], pem[2])
	if err != nil {
		return nil, fmt.Errorf("etcd's health check certificate: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem[0]) {
		return nil, fmt.Errorf("%s/etcd/ca.crt holds no certificate", kubehost.PKIDir)
	}
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}, nil
}
