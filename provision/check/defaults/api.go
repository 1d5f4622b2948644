package defaults

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	certutil "k8s.io/client-go/util/cert"

	"github.com/ha-install/ha-install/provision/base/parallel"
	"github.com/ha-install/ha-install/provision/kube"
	"github.com/ha-install/ha-install/provision/kube/pki"
	"github.com/ha-install/ha-install/provision/machine/certs"
	"github.com/ha-install/ha-install/provision/machine/kubehost"
	"github.com/ha-install/ha-install/provision/machine/layout"
	"github.com/ha-install/ha-install/provision/remote/host"
	"github.com/ha-install/ha-install/provision/run/session"
	"github.com/ha-install/ha-install/templates/kubeadm"
	"github.com/ha-install/ha-install/templates/timing"
)

// servicesWithExternalIPs names the Services that would keep their addresses, but could not be created again.
func (j *judge) servicesWithExternalIPs(ctx context.Context) (string, error) {
	services, err := session.FromAPI(j.Session, func(ctx context.Context, client *kube.Client) (*corev1.ServiceList, error) {
		return client.CoreV1().Services(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	})(ctx)
	if err != nil {
		return "", err
	}
	var found []string
	for _, s := range services.Items {
		if len(s.Spec.ExternalIPs) > 0 {
			found = append(found, "the Service "+s.Namespace+"/"+s.Name+" has externalIPs")
		}
	}
	return firstOf(found), nil
}

// unverifiableKubelets names the Nodes, listed or not, on which kubectl logs and exec would fail.
func (j *judge) unverifiableKubelets(ctx context.Context) (string, error) {
	if !kubeadm.MayVerifyKubelets(j.Cluster) {
		return "the inventory sets the kubelets' tlsCertFile, or kubelet-preferred-address-types", nil
	}
	master := j.On(j.Cluster.ControlPlanes()[0].Name)
	ca, err := master.ReadFile(ctx, kubehost.PKIDir+"/"+pki.CACert)
	if err != nil {
		return "", err
	}
	roots, err := certutil.NewPoolFromBytes(ca)
	if err != nil {
		return "", err
	}
	nodes, err := session.FetchNodes(ctx, j.Session)
	failures := parallel.Map(nodes, func(n corev1.Node) string {
		if err := j.verifyKubelet(ctx, master, roots, n); err != nil {
			return "the kubelet of " + n.Name + " does not pass: " + err.Error()
		}
		return ""
	})
	return firstOf(slices.DeleteFunc(failures, func(text string) bool { return text == "" })), err
}

const handshakeTimeout = 3 * time.Second

// verifyKubelet judges a Node as an API server would. It reads the certificate that ha-install keeps for a listed
// one, whose kubelet may be down for this upgrade to repair. It asks any other kubelet through a master.
func (j *judge) verifyKubelet(ctx context.Context, master host.Reader, roots *x509.CertPool, n corev1.Node) error {
	i := slices.IndexFunc(n.Status.Addresses, func(a corev1.NodeAddress) bool { return a.Type == corev1.NodeInternalIP })
	if i < 0 {
		return errors.New("its Node has no internal address")
	}
	address := n.Status.Addresses[i].Address
	if h, err := j.Host(n.Name); err == nil && j.servesOurFile(n.Name) {
		return verifyFile(ctx, h, roots, address)
	}
	ctx, cancel := timing.WithTimeout(ctx, handshakeTimeout, timing.HandshakeTrips)
	defer cancel()
	conn, err := master.DialContext(ctx, "tcp", net.JoinHostPort(address, layout.KubeletPort))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // nothing was written
	return tls.Client(conn, &tls.Config{RootCAs: roots, ServerName: address, MinVersion: tls.VersionTLS12}).HandshakeContext(ctx)
}

func (j *judge) servesOurFile(name string) bool {
	ih, _ := j.Cluster.HostByName(name)
	return j.Cluster.Spec.Kubeadm.KubeletConfiguration["serverTLSBootstrap"] != true && !ih.SetsKubeletArg("cert-dir", "tls-cert-file")
}

func verifyFile(ctx context.Context, h host.Reader, roots *x509.CertPool, address string) error {
	content, err := h.ReadFile(ctx, certs.KubeletServer)
	if err != nil {
		return err
	}
	chain, err := certutil.ParseCertsPEM(content)
	if err != nil {
		return err
	}
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	_, err = chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates, DNSName: address})
	return err
}
