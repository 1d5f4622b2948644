package status

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/base/units"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/report/status/facts"
	"github.com/ha-install/ha-install/provision/report/status/read"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/timing"
)

// certsBudget limits reading the certificates of connected hosts.
const certsBudget = 10 * time.Second

// CertificatesSchema is the JSON schema version of Certificates. It increases when a field
// is removed or changes meaning, but not for new fields.
const CertificatesSchema = 1

// Certificates is the certificate report for all hosts.
type Certificates struct {
	Schema  int           `json:"schema"`
	Cluster string        `json:"cluster"`
	At      time.Time     `json:"at"` // expiry is judged by this machine's clock
	Took    units.Seconds `json:"tookSeconds"`
	Within  units.Seconds `json:"withinSeconds"`
	// State is the worst state of any certificate, on disk or being served.
	State certs.State        `json:"state"`
	Hosts []HostCertificates `json:"hosts"`

	down []error
}

// HostCertificates is the certificate report for one host.
type HostCertificates struct {
	Name         string              `json:"name"`
	Role         inventory.Role      `json:"role"`
	SSH          string              `json:"ssh"` // "ok", or why the host could not be queried
	Certificates []certs.Certificate `json:"certificates"`
	Problems     []string            `json:"problems,omitempty"` // files that cannot be read

	damaged bool
}

// Err returns a *session.UnreachableError if any host could not be queried.
func (c Certificates) Err() error {
	if err := phase.Join(c.down...); err != nil {
		return &session.UnreachableError{Err: err}
	}
	return nil
}

// CollectCertificates queries all hosts in parallel, with one
// handshake per port. It is read-only and needs neither the API nor etcd. Certificates
// that expire within the given time are due. Unreachable hosts are recorded in the report.
func CollectCertificates(ctx context.Context, s *session.Session, within time.Duration) Certificates {
	began := s.RoundStart()
	c := Certificates{Schema: CertificatesSchema, Cluster: s.Cluster.Metadata.Name, At: time.Now().UTC(), Within: units.Seconds(within),
		State: certs.Good, Hosts: make([]HostCertificates, len(s.Cluster.Spec.Hosts))}
	ctx, cancel := context.WithDeadline(ctx, s.RoundDeadline(began, certsBudget))
	defer cancel()
	down := make([]error, len(c.Hosts))
	parallel.Range(s.Cluster.Spec.Hosts, func(i int, ih inventory.Host) {
		c.Hosts[i] = HostCertificates{Name: ih.Name, Role: ih.Role, SSH: facts.OK, Certificates: []certs.Certificate{}}
		if down[i] = failure.OnHost(ih.Name, c.Hosts[i].read(ctx, s, ih, within)); down[i] != nil {
			c.Hosts[i].SSH = facts.StatusText(down[i])
		}
	})
	c.down = session.MergeBastionErrors(down)
	c.conclude()
	c.Took = units.Seconds(time.Since(began).Round(time.Millisecond))
	return c
}

func (c *Certificates) conclude() {
	var all []certs.Certificate
	for _, h := range c.Hosts {
		all = append(all, h.Certificates...)
	}
	c.State = certs.Worst(all, c.At)
	if c.State != certs.Expired && slices.ContainsFunc(c.Hosts, func(h HostCertificates) bool { return h.damaged }) {
		c.State = certs.Damaged
	}
}

// read adds the host's certificates, and one problem for each file that cannot be loaded.
func (hc *HostCertificates) read(ctx context.Context, s *session.Session, ih inventory.Host, within time.Duration) error {
	h, err := s.Host(ih.Name)
	if err != nil {
		return err
	}
	var damaged certs.Damage
	var damageErr error
	var beside sync.WaitGroup
	master := ih.Role == inventory.RoleControlPlane
	if master {
		beside.Go(func() { damaged, damageErr = certs.ReadDamaged(ctx, h) })
	}
	all, bad, err := ReadCertificates(ctx, s, ih, within)
	beside.Wait()
	if err = cmp.Or(err, damageErr); err != nil {
		return err
	}
	hc.Certificates = append(hc.Certificates, all...)
	if master {
		for _, d := range facts.ListDamage(damaged, hc.has) {
			hc.Problems, hc.damaged = append(hc.Problems, d.WithRemedy()), true
			bad = slices.DeleteFunc(bad, func(err error) bool { return certs.UnreadableFile(err) == d.File })
		}
	}
	for _, err := range bad {
		hc.Problems = append(hc.Problems, err.Error())
		hc.damaged = hc.damaged || !strings.HasSuffix(certs.UnreadableFile(err), ".conf") // a kubeconfig may authenticate in another way
	}
	return nil
}

func (hc *HostCertificates) has(file string) bool {
	return slices.ContainsFunc(hc.Certificates, func(c certs.Certificate) bool { return c.File == file })
}

// ReadCertificates returns the certificates that a host stores and serves. bad has an
// error for each file without a certificate.
func ReadCertificates(ctx context.Context, s *session.Session, ih inventory.Host, within time.Duration) (all []certs.Certificate, bad []error, err error) {
	h, err := s.Host(ih.Name)
	if err != nil {
		return nil, nil, err
	}
	files := certs.FilesFor(ih.Role == inventory.RoleControlPlane, ih.Role == inventory.RoleWorker, s.Cluster.RunsHAProxy(ih))
	seen, err := read.QueryCertificates(ctx, h, ih, files)
	if err != nil {
		return nil, nil, err
	}
	all, bad = certs.List(files, seen, time.Now(), within)
	roots := x509.NewCertPool()
	for _, found := range seen.Files {
		roots.AppendCertsFromPEM(found.PEM) // trusted only for handshakes with this same host
	}
	var wg sync.WaitGroup
	listed := slices.Clone(all) // the handshakes write to all
	for _, f := range files {
		i := slices.IndexFunc(listed, func(c certs.Certificate) bool { return c.File == f.Path })
		if f.Port == "" || i < 0 {
			continue
		}
		wg.Go(func() {
			address := net.JoinHostPort(ih.IP().String(), f.Port)
			shown, err := servedCertificate(ctx, h, address, all[i], roots)
			all[i].RecordServed(address, shown, err)
		})
	}
	wg.Wait()
	return all, bad, nil
}

// ReadCertificateFiles is ReadCertificates for a master, without the handshakes.
func ReadCertificateFiles(ctx context.Context, h host.Reader, master inventory.Host) (all []certs.Certificate, bad []error, err error) {
	files := certs.FilesFor(true, false, false)
	seen, err := read.QueryCertificates(ctx, h, master, files)
	all, bad = certs.List(files, seen, time.Now(), 0)
	return all, bad, err
}

// servedCertificate returns the certificate served at address, or nil. It leaves the validity
// period to the caller, and returns other verification errors along with the certificate.
func servedCertificate(ctx context.Context, h host.Reader, address string, expected certs.Certificate, roots *x509.CertPool) (*x509.Certificate, error) {
	ctx, cancel := timing.WithTimeout(ctx, endpoint.ServedCertificateTimeout, timing.HandshakeTrips)
	defer cancel()
	name, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(expected.Names, name) && len(expected.Names) > 0 {
		name = expected.Names[0] // a kubelet's certificate has only the Node name
	}
	shown, err := endpoint.Handshake(ctx, h, address, &tls.Config{RootCAs: roots, ServerName: name, MinVersion: tls.VersionTLS12})
	refused, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok || len(refused.UnverifiedCertificates) == 0 {
		return shown, err
	}
	chain, between := refused.UnverifiedCertificates, x509.NewCertPool()
	for _, c := range chain[1:] {
		between.AddCert(c)
	}
	// Verify at a time when it was valid, to find errors other than expiry.
	_, err = chain[0].Verify(x509.VerifyOptions{
		Roots:         roots,
		Intermediates: between,
		DNSName:       name,
		CurrentTime:   chain[0].NotAfter.Add(-time.Second),
	})
	return chain[0], err
}
