package pki

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net"
)

// trial has what kubeadm puts into a CA's certificates, whatever the inventory says.
type trial struct {
	names  []string
	ips    []net.IP
	usages []x509.ExtKeyUsage
}

var bothUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}

var trials = map[string]trial{
	CACert:           {names: []string{"kubernetes", "kubernetes.default", "kubernetes.default.svc"}, usages: bothUsages},
	EtcdCACert:       {names: []string{"localhost"}, ips: []net.IP{net.IPv4(127, 0, 0, 1)}, usages: bothUsages},
	FrontProxyCACert: {usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}},
}

// try signs a certificate and verifies it, as the cluster's components will. That finds whatever
// makes Go reject a CA: a short key, name constraints, restricted usages, unknown critical extensions.
func (a authority) try(t trial) error {
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "ha-install trial"},
		NotBefore: a.cert.NotBefore, NotAfter: a.cert.NotAfter,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: t.usages, DNSNames: t.names, IPAddresses: t.ips,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.cert, a.key.Public(), a.key) // any public key serves
	if err != nil {
		return fmt.Errorf("it cannot sign a trial certificate: %w; use another CA", err)
	}
	signed, err := x509.ParseCertificate(der)
	roots := x509.NewCertPool()
	roots.AddCert(a.cert)
	for i := 0; err == nil && i < len(t.usages); i++ { // Verify is content with any one of several usages
		_, err = signed.Verify(x509.VerifyOptions{Roots: roots, CurrentTime: a.cert.NotBefore, KeyUsages: t.usages[i : i+1]})
	}
	if err != nil {
		return fmt.Errorf("the cluster would reject the certificates that it signs: %w; use a CA without this restriction", err)
	}
	return nil
}

// selfSigned reports whether a certificate is a root. No client verifies a root's own signature, so
// it may use SHA-1 or MD5, which CheckSignatureFrom rejects.
func selfSigned(c *x509.Certificate) bool {
	err := c.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature)
	if errors.As(err, new(x509.InsecureAlgorithmError)) {
		return c.Issuer.String() == c.Subject.String()
	}
	return err == nil
}
