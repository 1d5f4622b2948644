package kube

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// to dials one address, whatever is asked for.
type to string

func (a to) DialContext(ctx context.Context, network, _ string) (net.Conn, error) {
	return (&net.Dialer{}).DialContext(ctx, network, string(a))
}

func TestComponentHealth(t *testing.T) {
	for _, row := range []struct {
		name, body, want string
		code             int
	}{
		{"healthy", "ok", "", http.StatusOK},
		{"one check fails", "[+]ping ok\n[-]leaderElection failed: reason withheld\nhealthz check failed\n", "500 Internal Server Error: leaderElection", http.StatusInternalServerError},
		{"an unknown response", "go away", "403 Forbidden: go away", http.StatusForbidden},
	} {
		asked := map[string]int{}
		s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if asked[r.URL.Path]++; r.Header.Get("Authorization") != "" {
				t.Errorf("%s asked with %v", r.URL, r.Header)
			}
			w.WriteHeader(row.code)
			_, _ = w.Write([]byte(row.body))
		}))
		defer s.Close()
		for name, ask := range map[string]func(context.Context, Dialer) error{"controller-manager": ControllerManagerHealthz, "scheduler": SchedulerReadyz} {
			err := ask(t.Context(), to(s.Listener.Addr().String()))
			if (err == nil) != (row.want == "") || err != nil && !strings.Contains(err.Error(), row.want) {
				t.Errorf("%s: %s: %v, want %q", row.name, name, err, row.want)
			}
		}
		if asked["/healthz"] != 1 || asked["/readyz"] != 1 {
			t.Errorf("%s: asked for %v", row.name, asked)
		}
	}
}

// Only the kubelet's own probes make a pod ready.
func TestProbePodUsesTheKubeletsProbes(t *testing.T) {
	for _, row := range []struct {
		name        string
		clients     tls.ClientAuthType // what the component requires of clients
		code        int
		asked, want string
	}{
		{"it answers", tls.NoClientCert, 200, "/livez /readyz", ""},
		{"its informers have not synced", tls.NoClientCert, 500, "/livez", "kube-scheduler-cp-1 does not answer its kubelet's probes: 500 Internal Server Error: informer-sync"},
		{"it requires a client certificate, which the kubelet does not send", tls.RequireAnyClientCert, 200, "", "does not answer its kubelet's probes: "},
	} {
		var asked []string
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			asked = append(asked, r.URL.Path)
			w.WriteHeader(row.code)
			_, _ = w.Write([]byte("[-]informer-sync failed: reason withheld\n"))
		}))
		s.TLS, s.Config.ErrorLog = &tls.Config{ClientAuth: row.clients}, log.New(io.Discard, "", 0)
		s.StartTLS()
		defer s.Close()
		probe := func(path string) *corev1.Probe {
			get := &corev1.HTTPGetAction{Host: "127.0.0.1", Path: path, Port: intstr.FromString("probe-port"), Scheme: "HTTPS"}
			return &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: get}}
		}
		pod := &corev1.Pod{}
		pod.Name = "kube-scheduler-cp-1"
		pod.Spec.Containers = []corev1.Container{{StartupProbe: probe("/livez"), ReadinessProbe: probe("/readyz")}}
		wantError(t, ProbePod(t.Context(), to(s.Listener.Addr().String()), pod), row.want)
		if got := strings.Join(asked, " "); got != row.asked {
			t.Errorf("%s: asked for %q, want %q", row.name, got, row.asked)
		}
	}
}

func TestProbeURL(t *testing.T) {
	pod := &corev1.Pod{Status: corev1.PodStatus{PodIP: "2001:db8::21"}}
	container := &corev1.Container{Ports: []corev1.ContainerPort{{Name: "other", ContainerPort: 1}, {Name: "probe-port", ContainerPort: 2381}}}
	for want, get := range map[string]corev1.HTTPGetAction{
		"http://127.0.0.1:2381/readyz":      {Host: "127.0.0.1", Port: intstr.FromString("probe-port"), Path: "/readyz"},
		"https://[2001:db8::21]:6443/livez": {Scheme: corev1.URISchemeHTTPS, Port: intstr.FromInt32(6443), Path: "/livez"},
	} {
		if got := probeURL(pod, container, &get); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestSelfSignedChainMustBeConsistent(t *testing.T) {
	own, stranger := selfSignedRoot(t), selfSignedRoot(t)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	leaf := &x509.Certificate{SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "localhost@1"}, DNSNames: []string{"localhost"},
		NotBefore: time.Now().AddDate(-2, 0, 0), NotAfter: time.Now().AddDate(-1, 0, 0), ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	der, err := x509.CreateCertificate(rand.Reader, leaf, own.Leaf, key.Public(), own.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	for name, row := range map[string]struct {
		chain [][]byte
		want  string
	}{
		"its own root, and older than a year": {[][]byte{der, own.Leaf.Raw}, ""},
		"another root":                        {[][]byte{der, stranger.Leaf.Raw}, "self-signed certificate: "},
	} {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("ok")) }))
		s.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: row.chain, PrivateKey: key}}}
		s.StartTLS()
		defer s.Close()
		err := SchedulerReadyz(t.Context(), to(s.Listener.Addr().String()))
		if (err == nil) != (row.want == "") || err != nil && !strings.Contains(err.Error(), row.want) {
			t.Errorf("%s: %v, want %q", name, err, row.want)
		}
	}
}

// selfSignedRoot returns an expired self-signed root.
func selfSignedRoot(t *testing.T) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "localhost-ca@1"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().AddDate(-2, 0, 0), NotAfter: time.Now().AddDate(-1, 0, 0), KeyUsage: x509.KeyUsageCertSign}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	if c, err = x509.ParseCertificate(der); err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: c}
}
