package settings

import (
	"net"
	"net/netip"
	"net/url"
	"slices"

	"github.com/ha-install/ha-install/inventory"
)

// The settings of spec.kubeadm reach every node, so they cannot hold the address or name of one.

// ofOneHost reports whether only one host can listen at an address or name.
func (k *checker) ofOneHost(host string) bool {
	if ip, err := netip.ParseAddr(host); err == nil {
		return !ip.IsUnspecified() && !ip.IsLoopback()
	}
	return host != "" && slices.ContainsFunc(k.cluster.Nodes(), func(h inventory.Host) bool { return h.HasHostname(host) || h.Address == host })
}

// etcdListeners checks the listeners that the inventory may set. It owns all others.
func etcdListeners(c *component) {
	for _, flag := range []string{"listen-metrics-urls", "listen-client-http-urls"} {
		for _, item := range c.list(flag) {
			u, err := url.Parse(item)
			switch {
			case err != nil || !slices.Contains([]string{"http", "https", "unix", "unixs"}, u.Scheme):
				c.refuse(flag, "etcd cannot parse the value of "+flag, "want a URL such as http://0.0.0.0:2381")
			case c.ofOneHost(u.Hostname()) && len(c.cluster.ControlPlanes()) > 1:
				c.refuse(flag, "every control plane node gets this flag, and only one can listen at "+u.Hostname(),
					"write "+u.Scheme+"://"+net.JoinHostPort("0.0.0.0", u.Port())+" alone, which includes 127.0.0.1")
			}
		}
	}
}

// nodeAddresses checks the kubelet's and kube-proxy's addresses.
func (k *checker) nodeAddresses() {
	if len(k.cluster.Nodes()) < 2 {
		return
	}
	kubelet, proxy := k.cluster.Spec.Kubeadm.KubeletConfiguration, k.cluster.Spec.Kubeadm.KubeProxyConfiguration
	for field, flag := range map[string]string{"address": "address", "healthzBindAddress": "healthz-bind-address"} {
		if address, _ := kubelet[field].(string); k.ofOneHost(address) {
			k.strictAt(kubeletField+field, "every kubelet gets this address, and only one can listen at it",
				"remove it; for one host, write kubeletArgs: [{name: "+flag+", value: "+address+"}]")
		}
	}
	const proxyField = "spec.kubeadm.kubeProxyConfiguration."
	for _, field := range []string{"metricsBindAddress", "healthzBindAddress"} {
		address, _ := proxy[field].(string)
		if host, _, err := net.SplitHostPort(address); err == nil {
			address = host
		}
		if k.ofOneHost(address) {
			k.strictAt(proxyField+field, "every kube-proxy gets this address, and only one can listen at it", "write 0.0.0.0 with the same port")
		}
	}
	if address, _ := proxy["bindAddress"].(string); k.ofOneHost(address) {
		k.strictAt(proxyField+"bindAddress", "every kube-proxy would take this for the address of its own node", "remove it")
	}
}

func apiServerAddresses(c *component) {
	if flag := "peer-advertise-ip"; c.ofOneHost(c.value(flag)) && len(c.cluster.ControlPlanes()) > 1 {
		c.warn(flag, "every API server would announce this address as its own", "remove it: each announces its host's internalAddress")
	}
}
