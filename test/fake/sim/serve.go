package sim

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/test/bufconn"
)

// buffer is the capacity of an in-memory connection. Unbuffered, both TLS peers would block on
// writing.
const buffer = 16 << 10

// service returns the listener on a port, or nil.
func (h *Host) service(port string) *bufconn.Listener {
	switch port {
	case "2379":
		if h.serving() != nil {
			return h.server("etcd", h.newEtcd)
		}
		if h.servesAlone() {
			return h.server("etcd-alone", h.newAloneEtcd)
		}
	case "2380":
		if h.serving() != nil {
			return h.server("etcd-peer", func(p *bufconn.Listener) {
				h.serveHTTP(p, http.NotFoundHandler(), h.serverTLS(pkiDir+"/etcd/peer", pkiDir+"/etcd/ca.crt"))
			})
		}
	case "6443":
		if h.apiUp() {
			return h.server("api", h.newAPI)
		}
	case "10257":
		return h.component("kube-controller-manager")
	case "10259":
		return h.component("kube-scheduler")
	case "10250":
		if h.active("kubelet.service") && !h.off {
			return h.server("kubelet-api", func(p *bufconn.Listener) {
				h.serveHTTP(p, http.NotFoundHandler(), h.serverTLS(kubeletServer, kubeletServer+".crt"))
			})
		}
	case "10248":
		if h.active("kubelet.service") && !h.off && !h.hit("kubelet") {
			return h.server("kubelet", func(p *bufconn.Listener) {
				h.serveHTTP(p, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "ok") }), nil)
			})
		}
	}
	return nil
}

// component is a controller-manager's or scheduler's own health port.
func (h *Host) component(name string) *bufconn.Listener {
	if _, manifest := h.Files["/etc/kubernetes/manifests/"+name+".yaml"]; !manifest || h.hit(name) {
		return nil
	}
	return h.server(name, func(p *bufconn.Listener) {
		cert, key := selfSigned("localhost", time.Now().Add(lifetime))
		own, err := tls.X509KeyPair([]byte(cert), []byte(key))
		if err != nil {
			panic(err)
		}
		h.serveHTTP(p, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if name == "kube-scheduler" && r.URL.Path == "/readyz" && h.Unsynced {
				http.Error(w, "[+]shutdown ok\n[-]informer-sync failed: reason withheld\nreadyz check failed", http.StatusInternalServerError)
				return
			}
			fmt.Fprint(w, "ok")
		}), &tls.Config{Certificates: []tls.Certificate{own}, NextProtos: []string{"h2"}, SessionTicketsDisabled: true})
	})
}

// server starts a service once.
func (h *Host) server(name string, start func(*bufconn.Listener)) *bufconn.Listener {
	if h.servers[name] == nil {
		p := bufconn.Listen(buffer)
		h.servers[name] = p
		h.w.t.Cleanup(func() { p.Close() })
		start(p)
	}
	return h.servers[name]
}

// apiUp reports whether the host's API server runs. That requires a local etcd with a leader.
func (h *Host) apiUp() bool {
	_, manifest := h.Files["/etc/kubernetes/manifests/kube-apiserver.yaml"]
	m := h.serving()
	starts := h.DoesNotStart == "" || h.DoesNotStart != h.apiRuns
	if h.apiEnded || !starts || h.work.caches.pending() || !manifest || !h.valid(pkiDir+"/apiserver-etcd-client.crt") {
		return false
	}
	return m != nil && !m.learner && h.leader() != nil && !h.hit("kube-apiserver")
}

func (h *Host) newEtcd(p *bufconn.Listener) {
	server := grpc.NewServer(grpc.NumStreamWorkers(4), // reused goroutines keep their grown stacks
		grpc.Creds(credentials.NewTLS(h.serverTLS(pkiDir+"/etcd/server", pkiDir+"/etcd/ca.crt"))))
	s := &etcdServer{h: h}
	pb.RegisterClusterServer(server, s)
	pb.RegisterMaintenanceServer(server, s)
	pb.RegisterKVServer(server, s)
	pb.RegisterLeaseServer(server, s)
	go func() { _ = server.Serve(p) }() // ends with the test
	h.w.t.Cleanup(server.Stop)
}

func (h *Host) newAPI(p *bufconn.Listener) {
	h.serveHTTP(p, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := httptest.NewRecorder()
		if err := h.answer(answer, r); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		maps.Copy(w.Header(), answer.Header())
		w.WriteHeader(answer.Code)
		_, _ = w.Write(answer.Body.Bytes()) // a client that went away
	}), h.serverTLS(pkiDir+"/apiserver", pkiDir+"/ca.crt"))
}

// answer serves one API request. A write is a call that may be cut. Requests fail while etcd
// has no leader.
func (h *Host) answer(w http.ResponseWriter, r *http.Request) error {
	serve := func() error {
		if !h.apiUp() {
			return errors.New("etcd failed")
		}
		if r.URL.Path == "/version" {
			w.Header().Set("Content-Type", "application/json")
			return json.NewEncoder(w).Encode(h.apiVersion())
		}
		if needsSpace(r) && len(h.w.etcd.space.full) > 0 {
			return errors.New("etcdserver: mvcc: database space exceeded")
		}
		if name, node := strings.CutPrefix(r.URL.Path, "/api/v1/nodes/"); node && r.Method == http.MethodDelete {
			h.w.inspectDeletion(name)
		}
		if h.servePaths(w, r) {
			return nil
		}
		h.serveAPI(w, r)
		h.w.replaceDeleted(r)
		if r.URL.Path == "/metrics" {
			h.authenticationMetric(w)
		}
		return nil
	}
	name, writes := r.Method+" "+withoutNames(r.URL.Path), r.Method != http.MethodGet && r.URL.Query().Get("dryRun") == ""
	if !writes && r.Method != http.MethodGet {
		name += " (dry run)"
	}
	return h.served(r.Context(), name, writes, serve)
}

// withoutNames strips random names from a path.
func withoutNames(path string) string {
	before, _, found := strings.Cut(path, "/bootstrap-token-")
	if found {
		before += "/bootstrap-token-"
	}
	return before
}

func (h *Host) serveHTTP(p *bufconn.Listener, handler http.Handler, config *tls.Config) {
	server := &http.Server{Handler: handler, ErrorLog: log.New(io.Discard, "", 0)}
	var l net.Listener = p
	if config != nil {
		l = tls.NewListener(p, config)
	}
	go func() { _ = server.Serve(l) }() // ends with the test
	h.w.t.Cleanup(func() { server.Close() })
}

// serverTLS uses the certificates that are on disk at each connection.
func (h *Host) serverTLS(pair, ca string) *tls.Config {
	return &tls.Config{NextProtos: []string{"h2"}, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		h.w.mu.Lock()
		defer h.w.mu.Unlock()
		cert, key, roots := h.Files[pair+".crt"], h.Files[pair+".key"], h.Files[ca]
		files := [3]*byte{cert.contentKey(), key.contentKey(), roots.contentKey()}
		if config := h.w.tls[files]; config != nil {
			return config, nil
		}
		own, err := tls.X509KeyPair(cert.Content, key.Content)
		if err != nil {
			return nil, err
		}
		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM(roots.Content)
		config := &tls.Config{Certificates: []tls.Certificate{own}, ClientCAs: pool, ClientAuth: tls.VerifyClientCertIfGiven, NextProtos: []string{"h2"}, SessionTicketsDisabled: true}
		h.w.tls[files] = config
		return config, nil
	}}
}

// issueUntil signs a certificate for all the host's names with a CA on the host.
func (h *Host) issueUntil(end time.Time, ca, cn string, orgs ...string) (cert, key string) {
	return h.issueFor(nil, end, ca, cn, orgs...)
}

// issueFor is issueUntil for a server that has other names, too.
func (h *Host) issueFor(names []string, end time.Time, ca, cn string, orgs ...string) (cert, key string) {
	pair, err := tls.X509KeyPair(h.Files[ca+".crt"].Content, h.Files[ca+".key"].Content)
	if err != nil {
		h.w.t.Errorf("sim: %s: %s: %v", h.name, ca, err)
		return "", ""
	}
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: cn, Organization: orgs},
		NotBefore: end.Add(-lifetime - time.Hour), NotAfter: end,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		DNSNames: append([]string{h.name, "localhost"}, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return net.ParseIP(name) != nil })...), IPAddresses: []net.IP{net.ParseIP("127.0.0.1"), net.ParseIP(h.address)},
	}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		}
	}
	if strings.Contains(ca, "/etcd/") && strings.Contains(h.address, ":") {
		template.IPAddresses = append(template.IPAddresses, net.IPv6loopback)
	}
	authority, err := x509.ParseCertificate(pair.Certificate[0])
	if err != nil {
		panic(err)
	}
	der, err := x509.CreateCertificate(rand.Reader, template, authority, private.Public(), pair.PrivateKey)
	if err != nil {
		panic(err)
	}
	return encoded(der, private)
}

func encoded(certificate []byte, private *ecdsa.PrivateKey) (cert, key string) {
	keyDER, err := x509.MarshalECPrivateKey(private)
	if err != nil {
		panic(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})), string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}))
}

// nextBackend picks the next API server behind the balancers, round-robin for each client host.
func (w *World) nextBackend(from *Host) *Host {
	balancer := false
	for _, h := range w.hosts {
		balancer = balancer || h.keepalived() && h.active("haproxy.service") && strings.Contains(h.Units["haproxy.service"].Runs, "haproxy.cfg")
	}
	up := slices.DeleteFunc(w.up(), func(h *Host) bool { return w.out(h.name) })
	if !balancer || len(up) == 0 {
		return nil
	}
	from.turn++
	return up[from.turn%len(up)]
}

// apiServes reports whether the API server runs with a certificate that clients accept.
func (h *Host) apiServes() bool { return h.apiUp() && h.valid(pkiDir+"/apiserver.crt") }

// up are the hosts whose API server serves.
func (w *World) up() []*Host {
	return slices.DeleteFunc(w.sorted(), func(h *Host) bool { return !h.apiServes() })
}
