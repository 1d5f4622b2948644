package signature

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// sigstoreBundle has the fields that we need of versions 0.1 to 0.3. The media
// type is not signed and not read, so a later version with these fields works.
type sigstoreBundle struct {
	VerificationMaterial struct {
		Certificate          rawCertificate // since 0.3
		X509CertificateChain struct{ Certificates []rawCertificate }
	}
	DSSEEnvelope struct {
		Payload     []byte
		PayloadType string
		Signatures  []struct{ Sig []byte }
	}
}

type rawCertificate struct{ RawBytes []byte }

// Attestation verifies that id signed an in-toto statement about the file with
// this sum. One valid bundle in the sequence of JSON Sigstore bundles is enough.
func (t *Trust) Attestation(sha256hex string, bundles []byte, id Identity) error {
	if _, err := parseSum(sha256hex); err != nil {
		return err
	}
	var rejected error
	for decoder := json.NewDecoder(bytes.NewReader(bundles)); decoder.More(); {
		var bundle sigstoreBundle
		if err := decoder.Decode(&bundle); err != nil {
			return fmt.Errorf("invalid attestation: %w", err)
		}
		if err := t.verifyEnvelope(bundle, id); err != nil {
			rejected = cmp.Or(rejected, err)
		} else if hasSubject(bundle.DSSEEnvelope.Payload, sha256hex) {
			return nil
		}
	}
	return cmp.Or(rejected, fmt.Errorf("the attestation lists no file with the sum %s", sha256hex))
}

func (t *Trust) verifyEnvelope(bundle sigstoreBundle, id Identity) error {
	envelope, leaf := bundle.DSSEEnvelope, bundle.VerificationMaterial.Certificate
	if envelope.PayloadType != "application/vnd.in-toto+json" || len(envelope.Signatures) != 1 {
		return errors.New("invalid attestation: expected a Sigstore bundle with an in-toto statement and one signature")
	}
	if chain := bundle.VerificationMaterial.X509CertificateChain.Certificates; len(chain) > 0 {
		leaf = chain[0]
	}
	cert, err := x509.ParseCertificate(leaf.RawBytes)
	if err != nil {
		return fmt.Errorf("invalid certificate: %w", err)
	}
	// DSSE signs this "pre-authentication encoding", not the bare payload.
	sum := sha256.Sum256(fmt.Appendf(nil, "DSSEv1 %d %s %d %s",
		len(envelope.PayloadType), envelope.PayloadType, len(envelope.Payload), envelope.Payload))
	return t.verify(sum[:], envelope.Signatures[0].Sig, cert, id)
}

func hasSubject(payload []byte, sha256hex string) bool {
	var statement struct {
		Subject []struct{ Digest map[string]string }
	}
	if json.Unmarshal(payload, &statement) != nil {
		return false
	}
	for _, subject := range statement.Subject {
		if strings.EqualFold(subject.Digest["sha256"], sha256hex) {
			return true
		}
	}
	return false
}

// ErrOtherStatement means that a bundle is about something else than a release, such as a scan.
var ErrOtherStatement = errors.New("the statement is not a signature")

// ImageBundle verifies a Sigstore bundle that refers to the image with this digest (sha256:HEX).
// It must be cosign's signature, or the record of Kubernetes' image promoter.
// If it names the image, that name must match as for Image.
func (t *Trust) ImageBundle(digest, ref string, data []byte, id Identity) error {
	var bundle sigstoreBundle
	var statement struct {
		PredicateType string
		Subject       []struct {
			Name   string
			Digest map[string]string
		}
	}
	if err := json.Unmarshal(data, &bundle); err != nil {
		return fmt.Errorf("invalid Sigstore bundle: %w", err)
	}
	if json.Unmarshal(bundle.DSSEEnvelope.Payload, &statement) != nil ||
		statement.PredicateType != "https://sigstore.dev/cosign/sign/v1" && statement.PredicateType != "https://k8s.io/promo-tools/promotion/v1" {
		return ErrOtherStatement
	}
	if err := t.verifyEnvelope(bundle, id); err != nil {
		return err
	}
	for _, s := range statement.Subject {
		if "sha256:"+s.Digest["sha256"] == digest && (s.Name == "" || imageName(s.Name) == imageName(ref)) {
			return nil
		}
	}
	return fmt.Errorf("the signature is not for image %q with digest %q", imageName(ref), digest)
}
