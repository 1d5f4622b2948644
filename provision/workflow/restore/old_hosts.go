package restore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/failure"
	"github.com/ha-install/ha-install/provision/base/phase"
	"github.com/ha-install/ha-install/provision/check/endpoint"
	"github.com/ha-install/ha-install/provision/check/liveness"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/templates/timing"
)

// maxParallelPortProbes is how many ports one host probes at a time.
const maxParallelPortProbes = 32

// requireOldClusterOff fails while a new master can reach any part of the old cluster. An
// old member or API server would mean two clusters with one identity. An old kubelet would
// kill its pods when its Node is deleted, or run them alongside their replacements. Members
// and API servers are recognised by their CA; kubelet certificates are self-signed.
func (r *newHostsRestore) requireOldClusterOff(ctx context.Context) error {
	etcdCA, clusterCA := x509.NewCertPool(), x509.NewCertPool()
	etcdCA.AppendCertsFromPEM(r.BackupSecrets.CA.EtcdCAPEM())
	clusterCA.AppendCertsFromPEM(r.BackupSecrets.CA.CAPEM())
	masters, err := r.probeOldCluster(ctx, oldMemberAddresses(r.Cluster, r.Source.Manifest), map[string]*x509.CertPool{"2379": etcdCA, "2380": etcdCA, layout.APIPort: clusterCA})
	if err != nil {
		return err
	}
	kubelets, err := r.probeOldCluster(ctx, addressesNotIn(r.Cluster, r.oldCluster.kubelets), map[string]*x509.CertPool{layout.KubeletPort: nil})
	if err != nil {
		return err
	}
	if r.Source.Manifest.Snapshot.Trial {
		return r.requireApartFromProduction(ctx, clusterCA, append(masters, kubelets...))
	}
	var all []error
	if len(masters) > 0 {
		all = append(all, &failure.ConflictError{
			What: "masters of the cluster in the backup still serve",
			Why:  strings.Join(masters, "; ") + ": clients would get conflicting answers from two clusters with the same CA",
			Run:  "power them off permanently, or restore onto them: ha-install restore THEIR_INVENTORY --from BACKUP. If an unrelated service listens there without answering, stop it until the restore is done",
		})
	}
	if len(kubelets) > 0 {
		all = append(all, &failure.ConflictError{
			What: "Nodes of the cluster in the backup still run, and are not in the inventory",
			Why: strings.Join(kubelets, "; ") + ": the restore deletes their Nodes and pods from the API. The pods would keep running alongside their replacements or, " +
				"if their kubelets reach the new cluster, stop and lose their local data",
			Run: "save their local data, then power them off permanently, or reinstall them and add them to the inventory; then the same command again. " +
				"If another cluster's kubelet now uses such an address, stop it until the restore is done",
		})
	}
	return phase.Join(all...)
}

// requireApartFromProduction is requireOldClusterOff for a trial, whose origin goes on running. reached is what that has found.
// The endpoint counts too: with production's, the trial's kubelets would join production.
func (r *newHostsRestore) requireApartFromProduction(ctx context.Context, clusterCA *x509.CertPool, reached []string) error {
	if !r.Resumed { // later the trial itself answers there
		at := r.Cluster.Spec.Endpoint
		served, err := r.probeOldCluster(ctx, []string{at.Host}, map[string]*x509.CertPool{strconv.Itoa(at.Port): clusterCA})
		if err != nil {
			return err
		}
		reached = append(reached, served...)
	}
	if len(reached) == 0 {
		return nil
	}
	return &failure.ConflictError{
		What: "the trial's hosts can reach the cluster that the backup is from",
		Why:  strings.Join(reached, "; ") + ": both would have the same CA and keys, so each would accept the other's nodes and pods",
		Run:  "put the spare hosts into a network of their own, or block those addresses in a firewall, and give the trial its own endpoint; then the same command again",
	}
}

// probeOldCluster lists the addresses and ports where a master reaches the old cluster. ports
// gives the CA that identifies the old cluster on each port; with nil, any listener
// counts.
func (r *newHostsRestore) probeOldCluster(ctx context.Context, addresses []string, ports map[string]*x509.CertPool) ([]string, error) {
	var mu sync.Mutex
	var seen []string
	err := r.Each(ctx, r.Cluster.ControlPlanes(), func(ctx context.Context, ih inventory.Host, h host.Host) error {
		var all errgroup.Group
		all.SetLimit(maxParallelPortProbes)
		for _, address := range addresses {
			for port, ca := range ports {
				all.Go(func() error {
					at := net.JoinHostPort(address, port)
					if liveness.ProbePort(ctx, h, at) != liveness.PortOpen {
						return nil
					}
					if how, is := servesOldCluster(ctx, h, at, ca); is {
						mu.Lock()
						defer mu.Unlock()
						seen = append(seen, ih.Name+" reaches "+at+how)
					}
					return nil
				})
			}
		}
		_ = all.Wait() // probes return no errors
		return ctx.Err()
	})
	slices.Sort(seen)
	return seen, err
}

// servesOldCluster reports whether the listener presents a certificate signed by ca,
// whatever its name or age. A hanging listener counts too: a frozen member can resume with
// its data.
func servesOldCluster(ctx context.Context, d kube.Dialer, at string, ca *x509.CertPool) (how string, is bool) {
	if ca == nil {
		return "", true
	}
	ctx, cancel := timing.WithTimeout(ctx, endpoint.ServedCertificateTimeout, timing.HandshakeTrips)
	defer cancel()
	name, _, _ := net.SplitHostPort(at)
	// An empty pool fails verification, and the error carries the presented chain.
	_, err := endpoint.Handshake(ctx, d, at, &tls.Config{RootCAs: x509.NewCertPool(), ServerName: name, MinVersion: tls.VersionTLS12})
	var shown *tls.CertificateVerificationError
	switch {
	case errors.As(err, &shown) && len(shown.UnverifiedCertificates) > 0:
		return "", signedBy(ca, shown.UnverifiedCertificates)
	case errors.Is(err, context.DeadlineExceeded):
		return ", which does not answer", true
	}
	return "", false
}

func signedBy(ca *x509.CertPool, chain []*x509.Certificate) bool {
	between := x509.NewCertPool()
	for _, c := range chain[1:] {
		between.AddCert(c)
	}
	for _, when := range []time.Time{chain[0].NotBefore, chain[0].NotAfter} { // the CA was valid at one of these times
		if _, err := chain[0].Verify(x509.VerifyOptions{Roots: ca, Intermediates: between, CurrentTime: when, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}); err == nil {
			return true
		}
	}
	return false
}
