package kubeconfig

import (
	"cmp"
	"net"
	"net/netip"

	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/machine/layout"
)

// leadToMasters adapts a kubeconfig to local balancers, which only nodes can reach. Its context
// leads to spec.loadBalancer.dnsName, or else to the master that answered. Each master gets a
// further context, named CONTEXT-MASTER.
func leadToMasters(config *clientcmdapi.Config, c *inventory.Cluster, answered inventory.Host) {
	if !c.BalancesLocally() {
		return
	}
	current := config.Contexts[config.CurrentContext]
	cluster := config.Clusters[current.Cluster]
	cluster.Server = serverAt(cmp.Or(c.Spec.LoadBalancer.DNSName, outerAddress(answered)))
	for _, ih := range c.ControlPlanes() {
		name, direct := current.Cluster+"-"+ih.Name, cluster.DeepCopy()
		direct.Server = serverAt(outerAddress(ih))
		config.Clusters[name] = direct
		config.Contexts[config.CurrentContext+"-"+ih.Name] = &clientcmdapi.Context{Cluster: name, AuthInfo: current.AuthInfo}
	}
}

func serverAt(host string) string { return "https://" + net.JoinHostPort(host, layout.APIPort) }

// outerAddress is where this machine reaches a master, unless that is a forwarded port. The API
// servers' certificates have both addresses.
func outerAddress(ih inventory.Host) string {
	if ip, err := netip.ParseAddr(ih.Address); ih.Address == "localhost" || err == nil && ip.IsLoopback() {
		return ih.InternalAddress
	}
	return ih.Address
}
