package pki

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"maps"
	"math/big"
	"strings"
	"testing"
)

func TestLoadTriesEveryCA(t *testing.T) {
	_, edwards, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	rsaKey, clientOnly := sets[1].ca.key, func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }
	for _, row := range []struct {
		about, file string
		key         crypto.Signer
		change      func(*x509.Certificate)
		want        string
	}{
		{"an Ed25519 CA", CACert, edwards, nil, "ca.key: it is an Ed25519 key"},
		{"an Ed25519 CA for etcd", EtcdCACert, edwards, nil, "etcd/ca.key: it is an Ed25519 key"},
		{"a root that is signed with SHA-1", CACert, rsaKey, func(c *x509.Certificate) { c.SignatureAlgorithm = x509.SHA1WithRSA }, ""},
		{"a CA for a company's names", CACert, rsaKey, func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"example.com"} }, `"kubernetes" is not permitted`},
		{"a CA for clients", EtcdCACert, rsaKey, clientOnly, "incompatible key usage"},
		{"a CA for clients, for the front proxy", FrontProxyCACert, rsaKey, clientOnly, ""},
		{"an unknown critical extension", CACert, rsaKey, func(c *x509.Certificate) {
			c.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 2, 3}, Critical: true, Value: []byte{5, 0}}}
		}, "unhandled critical extension"},
	} {
		template := &x509.Certificate{
			SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "corporate CA"},
			NotBefore: today, NotAfter: today.Add(caLifetime), BasicConstraintsValid: true, IsCA: true,
		}
		if row.change != nil {
			row.change(template)
		}
		der, err := x509.CreateCertificate(rand.Reader, template, template, row.key.Public(), row.key)
		if err != nil {
			t.Fatalf("%s: %v", row.about, err)
		}
		pkcs8, err := x509.MarshalPKCS8PrivateKey(row.key)
		if err != nil {
			t.Fatal(err)
		}
		files := maps.Clone(sets[0].files)
		files[row.file] = certPEM(der)
		files[strings.TrimSuffix(row.file, "crt")+"key"] = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8})
		if _, err := Load(from(files), today); (err == nil) != (row.want == "") || err != nil && !strings.Contains(err.Error(), row.want) {
			t.Errorf("%s: got %v, want %q", row.about, err, row.want)
		}
	}
}
