package kubeapi

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net/http"
	"net/http/httptest"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

// Clientset returns an administrator's client that calls the server without a socket, so it works under a fake clock.
func (s *Server) Clientset() kubernetes.Interface {
	return kubernetes.NewForConfigOrDie(s.Config())
}

// Config returns the settings of Clientset.
func (s *Server) Config() *rest.Config {
	return &rest.Config{Host: "http://kubeapi.invalid", QPS: -1, Transport: inProcess{s}}
}

type inProcess struct{ http.Handler }

func (p inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	admin := pkix.Name{CommonName: "kubernetes-admin", Organization: []string{"kubeadm:cluster-admins"}}
	r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{Subject: admin}}}
	answer := httptest.NewRecorder()
	p.ServeHTTP(answer, r)
	return answer.Result(), nil
}
