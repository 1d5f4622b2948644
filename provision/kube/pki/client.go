package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math"
	"net"
	"net/netip"
	"strings"
	"time"

	"k8s.io/client-go/util/keyutil"

	"github.com/ha-install/ha-install/templates"
)

const (
	// KubeletLifetime is that of the client certificates which the controller manager signs for kubelets.
	KubeletLifetime = 365 * 24 * time.Hour
	// AsLongAsTheCA is a lifetime that only the CA's own expiry ends.
	AsLongAsTheCA time.Duration = math.MaxInt64
)

// ClientCertificate signs a certificate for a client of the API server: the
// user cn in the groups orgs, valid for ttl but never longer than the CA. The
// key is new and stays in memory. It is ECDSA, like a kubelet's own key, because
// generating an RSA key takes a thousand times longer.
func (s *CASet) ClientCertificate(now time.Time, cn string, orgs []string, ttl time.Duration) (cert, key []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("client certificate %s: %w", cn, err)
	}
	if key, err = keyutil.MarshalPrivateKeyToPEM(private); err != nil {
		return nil, nil, fmt.Errorf("client certificate %s: %w", cn, err)
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: cn, Organization: orgs}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	cert, err = s.sign(template, private.Public(), now, ttl)
	return cert, key, err
}

// nodeUser starts the common name of a kubelet's certificates.
const nodeUser = "system:node:"

// NodeCertificate signs a kubelet's key for serving under the Node's name and addresses, as Kubernetes'
// kubelet-serving signer would. It is no login, and lasts as long as the CA.
func (s *CASet) NodeCertificate(now time.Time, node string, addresses []netip.Addr, key crypto.PublicKey) ([]byte, error) {
	var ips []net.IP
	for _, address := range addresses {
		ips = append(ips, address.AsSlice())
	}
	return s.sign(&x509.Certificate{
		Subject:  pkix.Name{CommonName: nodeUser + node, Organization: []string{"system:nodes"}},
		DNSNames: []string{node}, IPAddresses: ips, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, key, now, AsLongAsTheCA)
}

// NewNodePair is NodeCertificate for a new key.
func (s *CASet) NewNodePair(now time.Time, node string, addresses []netip.Addr) (cert, key []byte, err error) {
	public, key, err := newKeyLike(&ecdsa.PublicKey{Curve: elliptic.P256()})
	if err != nil {
		return nil, nil, err
	}
	cert, err = s.NodeCertificate(now, node, addresses, public)
	return cert, key, err
}

// SignedNode reports whether c is a NodeCertificate of this CA.
func (s *CASet) SignedNode(c *x509.Certificate) bool {
	return strings.HasPrefix(c.Subject.CommonName, nodeUser) && c.CheckSignatureFrom(s.ca.cert) == nil
}

// OutlastsNode reports whether c is a NodeCertificate of this CA that expires before the CA does.
func (s *CASet) OutlastsNode(c *x509.Certificate) bool {
	return s.SignedNode(c) && c.NotAfter.Before(s.ca.cert.NotAfter)
}

// sign completes a template, and signs it with the cluster's CA.
func (s *CASet) sign(template *x509.Certificate, key crypto.PublicKey, now time.Time, ttl time.Duration) (cert []byte, err error) {
	template.KeyUsage, template.BasicConstraintsValid = x509.KeyUsageDigitalSignature, true
	s.ca.limit(template, now, ttl)
	return s.ca.issue(template, key)
}

// limit makes a template valid for ttl, but never longer than the CA.
func (a authority) limit(template *x509.Certificate, now time.Time, ttl time.Duration) {
	template.NotBefore, template.NotAfter = now.UTC().Add(-backdate), now.UTC().Add(ttl)
	if template.NotAfter.After(a.cert.NotAfter) {
		template.NotAfter = a.cert.NotAfter
	}
}

// issue gives a template its serial number and returns the certificate in PEM.
func (a authority) issue(template *x509.Certificate, key crypto.PublicKey) (cert []byte, err error) {
	if template.SerialNumber, err = newSerial(); err == nil {
		cert, err = x509.CreateCertificate(rand.Reader, template, a.cert, key, a.key)
	}
	if err != nil {
		return nil, fmt.Errorf("certificate %s: %w", template.Subject.CommonName, err)
	}
	return certPEM(cert), nil
}

// NewEncryptionKey makes the key for templates.EncryptionConfig.
func NewEncryptionKey() ([templates.EncryptionKeySize]byte, error) {
	var key [templates.EncryptionKeySize]byte
	if _, err := rand.Read(key[:]); err != nil {
		return key, fmt.Errorf("generate encryption key: %w", err)
	}
	return key, nil
}
