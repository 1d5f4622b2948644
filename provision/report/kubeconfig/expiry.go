package kubeconfig

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
	certutil "k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/base/advice"
)

// Login is a context of a kubeconfig that authenticates with a certificate.
type Login struct {
	Context  string
	User     string // as the certificate names it
	NotAfter time.Time

	lifetime time.Duration
}

// LoginOf returns false if the context has no certificate that can be read.
func LoginOf(config *clientcmdapi.Config, context string) (Login, bool) {
	if config.Contexts[context] == nil {
		return Login{}, false
	}
	user := config.AuthInfos[config.Contexts[context].AuthInfo]
	if user == nil {
		return Login{}, false
	}
	chain, err := certutil.ParseCertsPEM(user.ClientCertificateData)
	if err != nil && user.ClientCertificate != "" {
		chain, err = certutil.CertsFromFile(user.ClientCertificate)
	}
	if err != nil {
		return Login{}, false
	}
	return Login{context, chain[0].Subject.CommonName, chain[0].NotAfter, chain[0].NotAfter.Sub(chain[0].NotBefore)}, true
}

// expiryWarning is the same as for the masters' certificates. A short-lived one gets a tenth of its life.
const expiryWarning = 30 * 24 * time.Hour

// Expiring returns the contexts for the cluster whose certificate has expired, or soon will. Contexts that share
// their user count once.
func Expiring(config *clientcmdapi.Config, c *inventory.Cluster, now time.Time) (all []Login) {
	users := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(config.Contexts)) {
		context := config.Contexts[name]
		if cluster := config.Clusters[context.Cluster]; cluster == nil || !leadsTo(c, cluster.Server) || users[context.AuthInfo] {
			continue
		}
		users[context.AuthInfo] = true
		if login, has := LoginOf(config, name); has && login.NotAfter.Sub(now) < min(expiryWarning, login.lifetime/10) {
			all = append(all, login)
		}
	}
	return all
}

// leadsTo goes by the address, because contexts can be renamed, and clusters can share a name.
func leadsTo(c *inventory.Cluster, server string) bool {
	servers := []string{serverAt(c.Spec.LoadBalancer.DNSName)}
	if !c.BalancesLocally() { // that endpoint is the same in every cluster
		servers = append(servers, "https://"+c.Spec.Endpoint.Address())
	}
	for _, ih := range c.ControlPlanes() {
		servers = append(servers, serverAt(outerAddress(ih)), serverAt(ih.IP().String()))
	}
	return slices.Contains(servers, strings.TrimSuffix(server, "/"))
}

// Warning says when the certificate expires, and how to get another.
func (l Login) Warning(now time.Time) string {
	verb, command := "expires", advice.New("ha-install kubeconfig INVENTORY")
	if !l.NotAfter.After(now) {
		verb = "expired"
	}
	if l.User != "kubernetes-admin" && l.User != "kubernetes-super-admin" {
		command = advice.New("ha-install kubeconfig user %s INVENTORY", l.User)
	}
	return fmt.Sprintf("the certificate of the context %s in your kubeconfig %s at %s: run %s", l.Context, verb, l.NotAfter.UTC().Format(time.DateTime), command)
}
