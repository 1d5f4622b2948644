package kube

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/ha-install/ha-install/provision/base/oneshot"
	"github.com/ha-install/ha-install/templates/timing"
)

// The components' health ports on a master's loopback.
const (
	controllerManagerPort = "10257"
	schedulerPort         = "10259"
)

// ControllerManagerHealthz asks the controller-manager of the host behind d,
// which needs no API server to answer.
func ControllerManagerHealthz(ctx context.Context, d Dialer) error {
	return askLoopback(ctx, d, controllerManagerPort, "/healthz")
}

// SchedulerReadyz checks the scheduler of the host behind d. Ready includes having synced
// all nodes and pods.
func SchedulerReadyz(ctx context.Context, d Dialer) error {
	return askLoopback(ctx, d, schedulerPort, "/readyz")
}

// askLoopback checks a component on the host's loopback. The SSH connection authenticates
// the host. The request holds no secret, and only the health result is trusted.
func askLoopback(ctx context.Context, d Dialer, port, path string) error {
	return askHealth(ctx, d, "https://"+net.JoinHostPort("127.0.0.1", port)+path)
}

// ProbePod runs a pod's startup and readiness probes through d, as its kubelet would. It skips
// probes that do not use HTTP.
func ProbePod(ctx context.Context, d Dialer, p *corev1.Pod) error {
	for _, container := range p.Spec.Containers {
		for _, probe := range []*corev1.Probe{container.StartupProbe, container.ReadinessProbe} {
			if probe == nil || probe.HTTPGet == nil {
				continue
			}
			if err := askHealth(ctx, d, probeURL(p, &container, probe.HTTPGet)); err != nil {
				return fmt.Errorf("%s does not answer its kubelet's probes: %w", p.Name, err)
			}
		}
	}
	return nil
}

// probeURL is where a kubelet sends a probe.
func probeURL(p *corev1.Pod, container *corev1.Container, get *corev1.HTTPGetAction) string {
	port := get.Port.IntVal
	for _, named := range container.Ports {
		if get.Port.Type == intstr.String && named.Name == get.Port.StrVal {
			port = named.ContainerPort
		}
	}
	address := net.JoinHostPort(cmp.Or(get.Host, p.Status.PodIP), strconv.Itoa(int(port)))
	return strings.ToLower(string(cmp.Or(get.Scheme, corev1.URISchemeHTTP))) + "://" + address + get.Path
}

// askHealth probes a URL as a kubelet does, without credentials.
func askHealth(ctx context.Context, d Dialer, url string) error {
	ctx, cancel := timing.WithTimeout(ctx, 5*time.Second, timing.RequestTrips)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	transport := oneshot.Transport{Dial: d.DialContext, TLS: &tls.Config{
		MinVersion: tls.VersionTLS12,
		// The controller-manager and the scheduler generate a CA and a certificate in memory at
		// each start. There is no root to trust, and kubelets skip verification too. We still
		// check that the chain is consistent.
		InsecureSkipVerify: true,
		VerifyConnection:   verifySelfSigned,
	}}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 2000)) // the body is optional
		return fmt.Errorf("%s: %s", resp.Status, failingParts(string(text)))
	}
	return nil
}

// verifySelfSigned verifies a chain against its own root. It ignores names and dates: the
// certificate is self-signed, and a component that runs for over a year does not renew it.
func verifySelfSigned(s tls.ConnectionState) error {
	chain := s.PeerCertificates
	if len(chain) == 0 {
		return errors.New("no certificate")
	}
	roots, between := x509.NewCertPool(), x509.NewCertPool()
	roots.AddCert(chain[len(chain)-1])
	for _, c := range chain[:len(chain)-1] {
		between.AddCert(c)
	}
	if _, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: between, CurrentTime: chain[0].NotBefore.Add(time.Second)}); err != nil {
		return fmt.Errorf("self-signed certificate: %w", err)
	}
	return nil
}

// failingParts names the failed checks of a health report, or returns the whole report if
// it lists none.
func failingParts(report string) string {
	var bad []string
	for line := range strings.Lines(report) {
		if part, ok := strings.CutPrefix(line, "[-]"); ok {
			bad = append(bad, strings.SplitN(part, " ", 2)[0])
		}
	}
	if len(bad) == 0 {
		return strings.TrimSpace(report)
	}
	return strings.Join(bad, ", ")
}
