package kubeapi

import (
	"net/http"
	"net/http/httptest"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
)

// Clientset returns a client that calls the server without a socket, so it works under a fake clock.
func (s *Server) Clientset() kubernetes.Interface {
	return kubernetes.NewForConfigOrDie(&rest.Config{Host: "http://kubeapi.invalid", QPS: -1, Transport: inProcess{s}})
}

type inProcess struct{ http.Handler }

func (p inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	answer := httptest.NewRecorder()
	p.ServeHTTP(answer, r)
	return answer.Result(), nil
}
