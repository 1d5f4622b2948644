package casets

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"sync"
	"time"

	"github.com/ha-install/ha-install/provision/kube/pki"
)

// Pair returns two CA sets. They are generated once, because key generation is slow.
var Pair = sync.OnceValues(func() ([2]*pki.CASet, error) {
	var sets [2]*pki.CASet
	for i := range sets {
		var err error
		if sets[i], err = quickCASet(time.Now()); err != nil {
			return sets, err
		}
	}
	return sets, nil
})

// quickCASet returns a CA set with ECDSA keys. Simulated hosts sign thousands of certificates,
// which takes a tenth of the test time with RSA.
func quickCASet(now time.Time) (*pki.CASet, error) {
	signer, err := rsa.GenerateKey(rand.Reader, 2048) // of service accounts' tokens
	if err != nil {
		return nil, err
	}
	public, err := x509.MarshalPKIXPublicKey(signer.Public())
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{
		pki.SAKey: pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(signer)}),
		pki.SAPub: pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}),
	}
	for _, ca := range [][2]string{{pki.CACert, pki.CAKey}, {pki.EtcdCACert, pki.EtcdCAKey}, {pki.FrontProxyCACert, pki.FrontProxyCAKey}} {
		if files[ca[0]], files[ca[1]], err = ellipticCA(ca[0], now); err != nil {
			return nil, err
		}
	}
	return pki.Load(func(name string) ([]byte, error) { return files[name], nil }, now)
}

func ellipticCA(name string, now time.Time) (cert, key []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: now.Add(-time.Hour), NotAfter: now.AddDate(10, 0, 0),
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	if err != nil {
		return nil, nil, err
	}
	secret, err := x509.MarshalECPrivateKey(private)
	if err != nil {
		return nil, nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: secret}), nil
}
