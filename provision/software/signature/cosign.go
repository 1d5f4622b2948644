package signature

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"path"
	"strings"
)

// Blob verifies a file by its sum, with the contents of its .sig (base64) and
// its .cert (PEM, plain or in base64).
func (t *Trust) Blob(sha256hex string, sig, cert []byte, id Identity) error {
	sum, err := parseSum(sha256hex)
	if err != nil {
		return err
	}
	if decoded, err := base64.StdEncoding.DecodeString(string(cert)); err == nil {
		cert = decoded
	}
	return t.cosigned(sum, string(sig), cert, id)
}

// Image verifies one layer of a cosign signature manifest for digest (sha256:HEX).
// The payload is the layer; sig and cert are its annotations
// dev.cosignproject.cosign/signature and dev.sigstore.cosign/certificate.
// Kubernetes' manifests have layers by several signers, so try each.
//
// Only the last element of ref's repository must match. Mirrors change the
// rest, and upstream's older payloads name a regional registry.
func (t *Trust) Image(digest, ref string, payload []byte, sig, cert string, id Identity) error {
	sum := sha256.Sum256(payload)
	if err := t.cosigned(sum[:], sig, []byte(cert), id); err != nil {
		return err
	}
	var signed struct {
		Critical struct {
			Type     string
			Identity struct {
				Reference string `json:"docker-reference"`
			}
			Image struct {
				Digest string `json:"docker-manifest-digest"`
			}
		}
	}
	if err := json.Unmarshal(payload, &signed); err != nil {
		return fmt.Errorf("invalid signature payload: %w", err)
	}
	switch claim := signed.Critical; {
	case claim.Type != "cosign container image signature":
		return fmt.Errorf("the payload has type %q, expected an image signature", claim.Type)
	case claim.Image.Digest != digest:
		return fmt.Errorf("the signature is for digest %q, expected %q", claim.Image.Digest, digest)
	case imageName(claim.Identity.Reference) != imageName(ref):
		return fmt.Errorf("the signature is for image %q, expected %q", claim.Identity.Reference, imageName(ref))
	}
	return nil
}

func (t *Trust) cosigned(sum []byte, sig string, certPEM []byte, id Identity) error {
	cert, err := parseCertificate(certPEM)
	if err != nil {
		return err
	}
	raw, err := base64.StdEncoding.DecodeString(sig)
	if err != nil {
		return fmt.Errorf("invalid signature: %w", err)
	}
	return t.verify(sum, raw, cert, id)
}

// imageName returns NAME of HOST/PATH/NAME:TAG@DIGEST.
func imageName(ref string) string {
	name, _, _ := strings.Cut(path.Base(ref), "@")
	name, _, _ = strings.Cut(name, ":")
	return name
}

func parseSum(sha256hex string) ([]byte, error) {
	sum, err := hex.DecodeString(sha256hex)
	if err != nil || len(sum) != sha256.Size {
		return nil, fmt.Errorf("invalid SHA-256 sum %q: expected 64 hex digits", sha256hex)
	}
	return sum, nil
}
