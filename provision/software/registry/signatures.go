package registry

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/ha-install/ha-install/provision/software/download"
)

// Signature is an unverified cosign signature.
type Signature struct {
	Payload                []byte
	Signature, Certificate string // the layer's annotations, unchanged: base64 and PEM
}

// Signatures returns the signatures of a digest, from the tag sha256-HEX.sig in ref's repository.
// Without that tag it returns nil, nil. If some are unreadable, it returns the others with the error.
func (c *Client) Signatures(ctx context.Context, ref, digest string) ([]Signature, error) {
	found, err := c.attached(ctx, ref, digest, func(r *repository, hash v1.Hash) (found Attached, err error) {
		m, err := r.manifest(ctx, hash.Algorithm+"-"+hash.Hex+".sig")
		if download.IsNotFound(err) {
			return found, nil
		} else if err == nil {
			err = found.add(ctx, r, m)
		}
		return found, err
	})
	return found.Signatures, err
}

// Attached holds the unverified signatures of an image.
type Attached struct {
	Signatures []Signature
	Bundles    [][]byte // Sigstore bundles, in JSON
	Referrers  []string // the digests of the referrers that hold them
}

const (
	bundleType   = "application/vnd.dev.sigstore.bundle"
	maxReferrers = 64
)

// Referrers returns the signatures that are attached to a digest as OCI referrers.
// If some are unreadable, it returns the others with the error.
func (c *Client) Referrers(ctx context.Context, ref, digest string) (Attached, error) {
	return c.attached(ctx, ref, digest, func(r *repository, hash v1.Hash) (found Attached, first error) {
		list, first := r.referrers(ctx, hash)
		for _, d := range list[:min(len(list), maxReferrers)] {
			m, err := r.manifest(ctx, d.Digest.String())
			before := len(found.Signatures) + len(found.Bundles)
			if err == nil {
				err = found.add(ctx, r, m)
			}
			if len(found.Signatures)+len(found.Bundles) > before {
				found.Referrers = append(found.Referrers, d.Digest.String())
			}
			first = cmp.Or(first, err)
		}
		return found, first
	})
}

func (c *Client) attached(ctx context.Context, ref, digest string, find func(*repository, v1.Hash) (Attached, error)) (Attached, error) {
	parsed, err := name.ParseReference(ref)
	if err != nil {
		return Attached{}, err
	}
	hash, err := v1.NewHash(digest)
	if err != nil {
		return Attached{}, fmt.Errorf("digest of %s: %w", ref, err)
	}
	return read(ctx, c, parsed.Context(), func(r *repository) (Attached, error) { return find(r, hash) })
}

// referrers asks the API. A registry that lacks or blocks it may have the list under the tag sha256-HEX.
func (r *repository) referrers(ctx context.Context, hash v1.Hash) ([]v1.Descriptor, error) {
	var index v1.IndexManifest
	reply, err := r.get(ctx, r.url+"/referrers/"+hash.String(), manifestTypes)
	if err == nil && json.Unmarshal(reply.Body, &index) == nil {
		return index.Manifests, nil
	}
	if failed, ok := errors.AsType[*download.Error](err); err != nil && (!ok || failed.Status < http.StatusBadRequest || failed.Status > http.StatusNotAcceptable) {
		return nil, err
	}
	m, err := r.manifest(ctx, hash.Algorithm+"-"+hash.Hex)
	if download.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return m.Manifests, nil
}

// add reads the signatures among a manifest's layers, and returns the first failure.
func (a *Attached) add(ctx context.Context, r *repository, m *manifest) (first error) {
	for _, d := range m.Layers {
		s := Signature{Signature: d.Annotations["dev.cosignproject.cosign/signature"], Certificate: d.Annotations["dev.sigstore.cosign/certificate"]}
		isBundle := strings.HasPrefix(string(d.MediaType), bundleType)
		if s.Signature == "" && !isBundle {
			continue
		}
		var err error
		switch s.Payload, err = r.document(ctx, m, d); {
		case err != nil:
			first = cmp.Or(first, err)
		case isBundle:
			a.Bundles = append(a.Bundles, s.Payload)
		default:
			a.Signatures = append(a.Signatures, s)
		}
	}
	return first
}
