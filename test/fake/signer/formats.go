package signer

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ProtonMail/go-crypto/openpgp/clearsign"

	"github.com/ProtonMail/go-crypto/openpgp"

	"github.com/ha-install/ha-install/provision/software/signature"
)

var encode = base64.StdEncoding.EncodeToString

// Blob returns a file's .sig and .cert, as dl.k8s.io serves them.
func (s *Signer) Blob(sha256hex string, id signature.Identity) (sig, cert []byte, err error) {
	sum, err := hex.DecodeString(sha256hex)
	if err != nil || len(sum) != sha256.Size {
		return nil, nil, fmt.Errorf("invalid SHA-256 sum %q", sha256hex)
	}
	raw, der, err := s.sign([sha256.Size]byte(sum), id)
	return []byte(encode(raw)), []byte(encode(certificatePEM(der))), err
}

// Image returns a layer of a cosign signature manifest and its two annotations.
func (s *Signer) Image(ref, digest string, id signature.Identity) (payload []byte, sig, cert string, err error) {
	payload = fmt.Appendf(nil, `{"critical":{"identity":{"docker-reference":%q},"image":{"docker-manifest-digest":%q},`+
		`"type":"cosign container image signature"},"optional":null}`, ref, digest)
	raw, der, err := s.sign(sha256.Sum256(payload), id)
	return payload, encode(raw), string(certificatePEM(der)), err
}

// Attestation returns one line of an .intoto.jsonl for sums, which maps file
// names to SHA-256 sums in hex.
func (s *Signer) Attestation(sums map[string]string, id signature.Identity) ([]byte, error) {
	return s.Statement("https://slsa.dev/provenance/v1", sums, id)
}

// Statement is Attestation with any type of predicate.
func (s *Signer) Statement(predicate string, sums map[string]string, id signature.Identity) ([]byte, error) {
	const kind = "application/vnd.in-toto+json"
	var subjects []string
	for _, file := range slices.Sorted(maps.Keys(sums)) {
		subjects = append(subjects, fmt.Sprintf(`{"name":%q,"digest":{"sha256":%q}}`, file, sums[file]))
	}
	statement := fmt.Appendf(nil, `{"_type":"https://in-toto.io/Statement/v1","subject":[%s],`+
		`"predicateType":%q,"predicate":{}}`, strings.Join(subjects, ","), predicate)
	sig, der, err := s.sign(sha256.Sum256(fmt.Appendf(nil, "DSSEv1 %d %s %d %s", len(kind), kind, len(statement), statement)), id)
	return fmt.Appendf(nil, `{"mediaType":"application/vnd.dev.sigstore.bundle.v0.3+json",`+
		`"verificationMaterial":{"certificate":{"rawBytes":%q}},`+
		`"dsseEnvelope":{"payload":%q,"payloadType":%q,"signatures":[{"sig":%q}]}}`+"\n",
		encode(der), encode(statement), kind, encode(sig)), err
}

// ClearSign returns text as a clear-signed PGP message.
func (s *Signer) ClearSign(text []byte) ([]byte, error) {
	var out bytes.Buffer
	w, err := clearsign.Encode(&out, s.pgp.PrivateKey, nil)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(text)
	err = errors.Join(err, w.Close())
	return append(out.Bytes(), '\n'), err
}

// DetachSign returns an armored PGP signature of content.
func (s *Signer) DetachSign(content []byte) ([]byte, error) {
	var out bytes.Buffer
	err := openpgp.ArmoredDetachSign(&out, s.pgp, bytes.NewReader(content), nil)
	return out.Bytes(), err
}

// sign signs with a new key. Its certificate has already expired, as upstream's have.
func (s *Signer) sign(sum [sha256.Size]byte, id signature.Identity) (sig, certDER []byte, err error) {
	key, keyErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	issuer, issuerErr := asn1.MarshalWithParams(id.Issuer, "utf8")
	if err := errors.Join(keyErr, issuerErr); err != nil {
		return nil, nil, err
	}
	issued := time.Now().Add(-time.Hour)
	cert := &x509.Certificate{
		NotBefore: issued, NotAfter: issued.Add(10 * time.Minute),
		KeyUsage:        x509.KeyUsageDigitalSignature,
		ExtKeyUsage:     []x509.ExtKeyUsage{x509.ExtKeyUsageCodeSigning},
		ExtraExtensions: []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 57264, 1, 8}, Value: issuer}},
	}
	if uri, err := url.Parse(id.Subject); err == nil && uri.IsAbs() {
		cert.URIs = []*url.URL{uri}
	} else {
		cert.EmailAddresses = []string{id.Subject}
	}
	if certDER, err = x509.CreateCertificate(rand.Reader, cert, s.ca, key.Public(), s.caKey); err != nil {
		return nil, nil, err
	}
	sig, err = ecdsa.SignASN1(rand.Reader, key, sum[:])
	return sig, certDER, err
}
