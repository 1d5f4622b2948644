package signature

import (
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Identity names a signer: an email address or URI, and the OIDC issuer that
// authenticated it.
type Identity struct{ Subject, Issuer string }

const google = "https://accounts.google.com"

var (
	// KubernetesFiles signs the files of dl.k8s.io.
	KubernetesFiles = Identity{"krel-staging@k8s-releng-prod.iam.gserviceaccount.com", google}
	// KubernetesImages signs the images of registry.k8s.io.
	KubernetesImages = Identity{"krel-trust@k8s-releng-prod.iam.gserviceaccount.com", google}
)

// Containerd returns the workflow that attests a version, such as v2.4.3.
func Containerd(version string) Identity {
	return Identity{
		Subject: "https://github.com/containerd/containerd/.github/workflows/release.yml@refs/tags/" + version,
		Issuer:  "https://token.actions.githubusercontent.com",
	}
}

// Fulcio's extensions for the OIDC issuer. The old one holds bare text, the new one DER.
var (
	oidIssuerV1 = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 57264, 1, 1}
	oidIssuerV2 = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 57264, 1, 8}
)

// verify checks that a trusted CA issued cert to id, and that its key signed a SHA-256 sum.
func (t *Trust) verify(sum, sig []byte, cert *x509.Certificate, id Identity) error {
	roots := x509.NewCertPool() // never nil, which would mean the system's CAs
	for _, ca := range t.authorities {
		roots.AddCert(ca)
	}
	// Verify alone would accept a certificate that states no usage.
	if !slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageCodeSigning) {
		return errors.New("the certificate is not for code signing")
	}
	if _, err := cert.Verify(x509.VerifyOptions{
		Roots:       roots,
		CurrentTime: cert.NotBefore,
		KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning},
	}); err != nil {
		return fmt.Errorf("the certificate from %q is not trusted: %w", cert.Issuer, err)
	}
	if got := identityOf(cert); got != id {
		return fmt.Errorf("signed by %q (issuer %q), expected %q (issuer %q)", got.Subject, got.Issuer, id.Subject, id.Issuer)
	}
	key, ok := cert.PublicKey.(*ecdsa.PublicKey)
	if !ok {
		return fmt.Errorf("the signing key is %s, expected ECDSA", cert.PublicKeyAlgorithm)
	}
	if !ecdsa.VerifyASN1(key, sum, sig) {
		return errors.New("the signature does not match the content")
	}
	return nil
}

func identityOf(cert *x509.Certificate) Identity {
	names := slices.Clone(cert.EmailAddresses)
	for _, uri := range cert.URIs {
		names = append(names, uri.String())
	}
	return Identity{Subject: strings.Join(names, ", "), Issuer: oidcIssuer(cert)}
}

func oidcIssuer(cert *x509.Certificate) (issuer string) {
	for _, ext := range cert.Extensions {
		switch {
		case ext.Id.Equal(oidIssuerV1):
			issuer = string(ext.Value)
		case ext.Id.Equal(oidIssuerV2):
			if rest, err := asn1.Unmarshal(ext.Value, &issuer); err != nil || len(rest) > 0 {
				return ""
			}
			return issuer
		}
	}
	return issuer
}
