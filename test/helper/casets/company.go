package casets

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/util/keyutil"

	"github.com/ha-install/ha-install/provision/kube/pki"
)

// Issued is a certificate of a company's PKI.
type Issued struct {
	Cert *x509.Certificate
	Key  crypto.Signer
	// Chain is the certificate and its issuers, up to the root, in PEM.
	Chain, KeyPEM []byte
}

// Root returns a company's root CA.
func Root(t testing.TB) Issued {
	t.Helper()
	return Issued{}.CA(t, "Example Root CA", func(c *x509.Certificate) { c.MaxPathLenZero = false })
}

// CA issues an intermediate that may issue no further CAs, as companies do, unless a change says otherwise.
func (i Issued) CA(t testing.TB, name string, changes ...func(*x509.Certificate)) Issued {
	t.Helper()
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name, Organization: []string{"Example"}}, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		IsCA: true, MaxPathLenZero: true, CRLDistributionPoints: []string{"http://pki.example.com/root.crl"},
	}
	for _, change := range changes {
		change(template)
	}
	return i.issue(t, template)
}

// Admin issues a login with all rights.
func (i Issued) Admin(t testing.TB) Issued {
	t.Helper()
	return i.issue(t, &x509.Certificate{
		Subject:  pkix.Name{CommonName: "front-proxy-client", Organization: []string{"system:masters"}},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
}

func (i Issued) issue(t testing.TB, template *x509.Certificate) Issued {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(err)
	template.BasicConstraintsValid = true
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(5, 0, 0)
	if i.Cert == nil {
		i.Cert, i.Key = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, i.Cert, key.Public(), i.Key)
	check(err)
	made := Issued{Key: key}
	made.Cert, err = x509.ParseCertificate(der)
	check(err)
	made.KeyPEM, err = keyutil.MarshalPrivateKeyToPEM(key)
	check(err)
	made.Chain = slices.Concat(made.PEM(), i.Chain)
	return made
}

// PEM is the certificate without its issuers.
func (i Issued) PEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: i.Cert.Raw})
}

// Directory writes CAs with their chains to a new directory: the cluster's, then etcd's and the front proxy's.
func Directory(t testing.TB, cas ...Issued) string {
	t.Helper()
	dir := t.TempDir()
	for i, ca := range cas {
		name := filepath.Join(dir, []string{pki.CACert, pki.EtcdCACert, pki.FrontProxyCACert}[i])
		for file, content := range map[string][]byte{name: ca.Chain, strings.TrimSuffix(name, "crt") + "key": ca.KeyPEM} {
			if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(file, content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	return dir
}
