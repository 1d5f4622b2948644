package admission

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/ha-install/ha-install/provision/base/advice"
	"github.com/ha-install/ha-install/provision/base/oneshot"
	"github.com/ha-install/ha-install/provision/kube"
)

// Server is where an API server finds a webhook. Many webhooks share one. It can be compared with ==.
type Server struct {
	address, name string // "host:port", and the name in its certificate
	caBundle      string
}

// Server returns false if only the API server can tell, as for a Service without a cluster IP.
func (w Webhook) Server() (Server, bool) {
	if !w.ByURL() {
		port := strconv.Itoa(int(*cmp.Or(w.service.Port, new(int32(defaultPort)))))
		name := w.service.Name + "." + w.service.Namespace + ".svc"
		return Server{net.JoinHostPort(w.clusterIP, port), name, string(w.caBundle)}, net.ParseIP(w.clusterIP) != nil
	}
	u, err := url.Parse(w.url)
	if err != nil || u.Hostname() == "" {
		return Server{}, false
	}
	return Server{net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), strconv.Itoa(defaultPort))), u.Hostname(), string(w.caBundle)}, true
}

// ByURL reports whether the webhook has no Service.
func (w Webhook) ByURL() bool { return w.Service == "" }

// FailsOpen reports whether a request goes on when the call has failed or timed out.
func (w Webhook) FailsOpen() bool { return w.open }

// Removal deletes the webhook's configuration, and keeps a copy.
func (w Webhook) Removal() advice.Command { return removal(strings.ToLower(w.Kind), w.Configuration) }

// removal appends to the copy, so that a second run cannot empty it.
func removal(kind, name string) advice.Command {
	return advice.New("kubectl get %s %s -o yaml >>%s && kubectl delete %s %s", kind, name, kind+"-"+name+".yaml", kind, name)
}

// Call connects and verifies as the API server on the host behind d does. It asks for the path /, which no webhook
// takes for a review, and accepts any answer. That includes the demand for a client certificate.
func (s Server) Call(ctx context.Context, d kube.Dialer) error {
	conn, err := d.DialContext(ctx, "tcp", s.address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // the answer has been judged
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.caBundle))
	transport := oneshot.Transport{
		Dial: func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		TLS:  &tls.Config{RootCAs: roots, ServerName: s.name, MinVersion: tls.VersionTLS12},
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+s.address+"/", nil)
	if err != nil {
		return err
	}
	answer, err := transport.RoundTrip(request)
	if err == nil {
		_ = answer.Body.Close() // it is not read
		return nil
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	if plain || untrusted && s.caBundle != "" { // without a bundle, the API server trusts roots that we do not know
		return err
	}
	return ctx.Err()
}

// GuardsLeases reports whether the webhook's rules cover the renewals by which the controllers stay leaders.
func (w Webhook) GuardsLeases() bool {
	return w.Intercepts(admissionv1.Update, "coordination.k8s.io", "leases")
}

// TryRenewal passes an update of a controller's lease through admission, as a dry run.
func TryRenewal(ctx context.Context, client *kube.Client) error {
	dry := metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}}
	leases := client.CoordinationV1().Leases(metav1.NamespaceSystem)
	_, err := leases.Patch(ctx, "kube-controller-manager", types.MergePatchType, []byte("{}"), dry)
	return err
}
