package pki

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"k8s.io/client-go/util/cert"
)

// ErrForeign means that no CA of the set has issued a certificate.
var ErrForeign = errors.New("no CA of this cluster has issued it")

// Prolong has the CA that issued the first certificate in content sign it again, valid for ttl. Its
// names, usages and key stay, so one rename puts it into use. So does the rest of content, such as a
// chain or the key. It returns nil if the CA expires too soon for the certificate to gain time.
func (s *CASet) Prolong(content []byte, now time.Time, ttl time.Duration) ([]byte, error) {
	leaf, err := firstCertificate(content)
	if err != nil {
		return nil, err
	}
	all := s.authorities()
	i := slices.IndexFunc(all[:], func(a authority) bool { return signedBy(leaf, a.cert) })
	if i < 0 {
		return nil, ErrForeign
	}
	issuer := all[i]
	if now.Before(issuer.cert.NotBefore) || now.After(issuer.cert.NotAfter) {
		return nil, fmt.Errorf("its CA is valid from %s to %s, and the clock says %s",
			issuer.cert.NotBefore.Format(time.DateOnly), issuer.cert.NotAfter.Format(time.DateOnly), now.UTC().Format(time.DateTime))
	}
	template := &x509.Certificate{
		RawSubject: leaf.RawSubject, DNSNames: leaf.DNSNames, IPAddresses: leaf.IPAddresses, URIs: leaf.URIs,
		KeyUsage: leaf.KeyUsage, ExtKeyUsage: leaf.ExtKeyUsage, BasicConstraintsValid: true,
	}
	if issuer.limit(template, now, ttl); !template.NotAfter.After(leaf.NotAfter) && !now.Before(leaf.NotBefore) {
		return nil, nil
	}
	issued, err := issuer.issue(template, leaf.PublicKey)
	if err != nil {
		return nil, err
	}
	prolonged, _ := pem.Decode(issued)
	return withFirstCertificate(content, prolonged), nil
}

func withFirstCertificate(content []byte, first *pem.Block) (replaced []byte) {
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == cert.CertificateBlockType && first != nil {
			block, first = first, nil
		}
		replaced = append(replaced, pem.EncodeToMemory(block)...)
	}
	return replaced
}
