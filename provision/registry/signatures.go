package registry

import (
	"context"
	"fmt"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/ha-install/ha-install/provision/download"
)

// Signature is an unverified cosign signature.
type Signature struct {
	Payload                []byte
	Signature, Certificate string // the layer's annotations, unchanged: base64 and PEM
}

// Signatures returns the signatures of a digest, from the tag sha256-HEX.sig in ref's repository.
// Without that tag it returns nil, nil.
func (c *Client) Signatures(ctx context.Context, ref, digest string) ([]Signature, error) {
	parsed, err := name.ParseReference(ref)
	if err != nil {
		return nil, err
	}
	hash, err := v1.NewHash(digest)
	if err != nil {
		return nil, fmt.Errorf("digest of %s: %w", ref, err)
	}
	repo, err := c.open(ctx, parsed.Context())
	if err != nil {
		return nil, err
	}
	m, err := repo.manifest(ctx, hash.Algorithm+"-"+hash.Hex+".sig")
	if download.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var signatures []Signature
	for _, d := range m.Layers {
		s := Signature{Signature: d.Annotations["dev.cosignproject.cosign/signature"], Certificate: d.Annotations["dev.sigstore.cosign/certificate"]}
		if s.Signature == "" {
			continue
		}
		if s.Payload, err = repo.document(ctx, m, d); err != nil {
			return nil, err
		}
		signatures = append(signatures, s)
	}
	return signatures, nil
}
