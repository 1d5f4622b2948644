package sim

import (
	"crypto/x509"
	"encoding/pem"
	"net"
	"regexp"
	"slices"
	"strings"

	certutil "k8s.io/client-go/util/cert"
	"k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm/v1beta4"
	"sigs.k8s.io/yaml"
)

var (
	vipLine    = regexp.MustCompile(`(?m)^ +([\da-f.:]+)/(?:32|128) dev `)
	bindLine   = regexp.MustCompile(`(?m)^ +bind (\S+)`)
	serverLine = regexp.MustCompile(`(?m)^ +server: https://(\S+)$`)
)

// addressesIn returns the VIPs of a running keepalived, the advertised one first, or what an HAProxy binds.
func (h *Host) addressesIn(unit string) (all []string) {
	pattern, file := vipLine, "/etc/keepalived/keepalived.conf"
	if unit == haproxyUnit {
		pattern, file = bindLine, haproxyConfig
	} else if unit != "keepalived.service" {
		return nil
	}
	for _, match := range pattern.FindAllSubmatch(h.Files[file].Content, -1) {
		all = append(all, string(match[1]))
	}
	return all
}

// vips returns the virtual addresses that the host has now.
func (h *Host) vips() []string {
	switch {
	case !h.HoldsVIP():
		return nil
	case h.w.Endpoints == nil:
		return []string{h.w.vip}
	}
	return h.Units["keepalived.service"].addresses
}

func (h *Host) binds(address string) bool {
	return h.active(haproxyUnit) && slices.Contains(h.Units[haproxyUnit].addresses, address)
}

// balancerAt returns the host whose HAProxy takes a connection from h, or nil. It knows only the
// running daemons, and not the inventory.
func (h *Host) balancerAt(ip, port string) *Host {
	for _, other := range h.w.sorted() {
		here := ip == "127.0.0.1" && other == h
		if (here || slices.Contains(other.vips(), ip)) && (other.binds("[::]:"+port) || other.binds(":"+port) && !strings.Contains(ip, ":")) || here && h.binds(ip+":"+port) {
			return other
		}
	}
	return nil
}

// inspectEndpoints requires that each kubelet's server and each of w.Endpoints is served, under a
// name that all API servers have.
func (w *World) inspectEndpoints(act string) {
	for _, h := range w.sorted() {
		server := h.w.servers.of(h.Files["/etc/kubernetes/kubelet.conf"], serverLine.FindSubmatch)
		if server == nil {
			continue
		}
		for _, address := range append([]string{string(server[1])}, w.Endpoints...) {
			ip, port, _ := net.SplitHostPort(address) // an invalid one is not served
			direct := port == "6443" && slices.ContainsFunc(w.up(), func(m *Host) bool { return slices.Contains(m.vips(), ip) })
			if h.balancerAt(ip, port) == nil && !direct {
				w.accuse("%s: nothing serves %s for %s", act, address, h.name)
			}
			if lacking := w.Unnamed(ip); len(lacking) > 0 {
				w.accuse("%s: the certificates of %s lack %s", act, strings.Join(lacking, ", "), ip)
			}
		}
	}
}

// Unnamed returns the masters whose API server's certificate is not for a name.
func (w *World) Unnamed(name string) (masters []string) {
	for _, h := range w.sorted() {
		if !h.named(name) {
			masters = append(masters, h.name)
		}
	}
	return masters
}

type named struct {
	certificate *byte
	name        string
}

// named reports whether the API server's certificate is for a name. A host without one passes.
func (h *Host) named(name string) bool {
	f := h.Files[pkiDir+"/apiserver.crt"]
	is, known := h.w.names[named{f.contentKey(), name}]
	if !known { // cached, because this runs after every change
		is = true
		if block, _ := pem.Decode(f.Content); block != nil {
			c, err := x509.ParseCertificate(block.Bytes)
			is = err == nil && c.VerifyHostname(name) == nil
		}
		h.w.names[named{f.contentKey(), name}] = is
	}
	return is
}

// Serves reports whether an HAProxy takes the host's connections to a "host:port".
func (h *Host) Serves(address string) bool {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	ip, port, _ := net.SplitHostPort(address) // an invalid one is not served
	return h.balancerAt(ip, port) != nil
}

const initConfig = "/var/lib/ha-install/kubeadm/init.yaml"

var configuredEndpoint = regexp.MustCompile(`(?m)^controlPlaneEndpoint: '?([^'\s]+)`)

// endpoint returns the "host:port" that kubeadm writes into the host's kubeconfigs. It keeps that of an
// existing one, as a renewal does.
func (h *Host) endpoint() string {
	for _, m := range [][][]byte{
		serverLine.FindSubmatch(h.Files["/etc/kubernetes/admin.conf"].Content),
		configuredEndpoint.FindSubmatch(h.Files[initConfig].Content),
		serverLine.FindSubmatch(h.Files["/var/lib/ha-install/kubeadm/discovery.conf"].Content),
	} {
		if m != nil {
			return string(m[1])
		}
	}
	return net.JoinHostPort(h.w.vip, h.w.port)
}

// apiNames returns the further names of the API server's certificate: those that it has, or else those
// of kubeadm's configuration.
func (h *Host) apiNames() (names []string) {
	if chain, err := certutil.ParseCertsPEM(h.Files[pkiDir+"/apiserver.crt"].Content); err == nil {
		for _, ip := range chain[0].IPAddresses[min(2, len(chain[0].IPAddresses)):] {
			names = append(names, ip.String())
		}
		return append(names, slices.DeleteFunc(chain[0].DNSNames, func(name string) bool { return name == h.name || name == "localhost" })...)
	}
	var of v1beta4.ClusterConfiguration
	if yaml.Unmarshal([]byte(h.document(initConfig, "ClusterConfiguration")), &of) != nil || of.ControlPlaneEndpoint == "" {
		return []string{h.w.vip}
	}
	return namesIn(of)
}

func namesIn(of v1beta4.ClusterConfiguration) []string {
	endpoint, _, _ := net.SplitHostPort(of.ControlPlaneEndpoint) // the product always names a port
	return append(of.APIServer.CertSANs, endpoint)
}
