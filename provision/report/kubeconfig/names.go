package kubeconfig

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	certutil "k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/provision/run/state"
)

// entryName is the cluster's name, or NAME-trial for a trial restore. That has production's name and CA,
// and would replace production's entries.
func entryName(ctx context.Context, s *session.Session) string {
	trials := parallel.Map(s.Connected(s.Cluster.ControlPlanes()), func(ih inventory.Host) bool {
		note, _ := state.RestoreRecord.Read(ctx, s.On(ih.Name)) // a damaged note must not cost the login
		return note != nil && note.Manifest.Snapshot.Trial
	})
	if slices.Contains(trials, true) {
		return s.Cluster.Metadata.Name + "-trial"
	}
	return s.Cluster.Metadata.Name
}

// AvoidOtherClusters renames the entries of a kubeconfig from Admin to NAME-2, NAME-3 and so on, until
// they replace nothing in file that belongs to another cluster.
func AvoidOtherClusters(config, file *clientcmdapi.Config) {
	name, original := config.CurrentContext, config.DeepCopy()
	for n := 2; collides(config, file); n++ {
		*config = *renamed(original, name, fmt.Sprintf("%s-%d", name, n))
	}
}

func collides(config, file *clientcmdapi.Config) bool {
	isOthers := func(cluster string) bool {
		return file.Clusters[cluster] != nil && !isAmong(file.Clusters[cluster], config)
	}
	for name := range config.Clusters {
		if isOthers(name) {
			return true
		}
	}
	current := config.Contexts[config.CurrentContext]
	for name, c := range file.Contexts {
		// The context of a master that has left may also have a former CA.
		if name == c.Cluster && strings.HasPrefix(name, current.Cluster+"-") && c.AuthInfo == current.AuthInfo {
			continue
		}
		replaced := config.Contexts[name] != nil || config.AuthInfos[c.AuthInfo] != nil
		if replaced && isOthers(c.Cluster) {
			return true
		}
	}
	// A login that lies there without its cluster may be anybody's.
	return file.AuthInfos[current.AuthInfo] != nil && file.Clusters[current.Cluster] == nil
}

// isAmong reports whether a cluster shares its server or a CA with one of config. A new endpoint
// keeps the CA, and a new CA keeps the endpoint.
func isAmong(cluster *clientcmdapi.Cluster, config *clientcmdapi.Config) bool {
	trusted := authoritiesOf(cluster)
	isTrusted := func(ca *x509.Certificate) bool { return slices.ContainsFunc(trusted, ca.Equal) }
	for _, own := range config.Clusters {
		if own.Server == strings.TrimSuffix(cluster.Server, "/") || slices.ContainsFunc(authoritiesOf(own), isTrusted) {
			return true
		}
	}
	return false
}

// authoritiesOf returns the first CA and those that did not issue it. Its issuers, such as a company's root, serve other clusters too.
func authoritiesOf(cluster *clientcmdapi.Cluster) []*x509.Certificate {
	all, _ := certutil.ParseCertsPEM(cluster.CertificateAuthorityData) // without any, only the server counts
	return slices.DeleteFunc(slices.Clone(all), func(ca *x509.Certificate) bool {
		return ca != all[0] && slices.ContainsFunc(all, func(other *x509.Certificate) bool {
			return other != ca && other.CheckSignatureFrom(ca) == nil
		})
	})
}

// renamed returns a copy in which every name begins with to, in place of from.
func renamed(config *clientcmdapi.Config, from, to string) *clientcmdapi.Config {
	rename := func(name string) string { return to + strings.TrimPrefix(name, from) }
	out := clientcmdapi.NewConfig()
	for name, cluster := range config.Clusters {
		out.Clusters[rename(name)] = cluster
	}
	for name, user := range config.AuthInfos {
		out.AuthInfos[rename(name)] = user
	}
	for name, c := range config.Contexts {
		out.Contexts[rename(name)] = &clientcmdapi.Context{Cluster: rename(c.Cluster), AuthInfo: rename(c.AuthInfo)}
	}
	out.CurrentContext = to
	return out
}
