package registry

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/ha-install/ha-install/provision/software/download"
)

// ghcr.io answers 404 unless the image's own type is listed.
const manifestTypes = string(types.OCIImageIndex + "," + types.OCIManifestSchema1 + "," +
	types.DockerManifestList + "," + types.DockerManifestSchema2)

// manifest is an image's manifest or an index.
type manifest struct {
	v1.Manifest
	Manifests []v1.Descriptor `json:"manifests"`

	raw []byte
	url string
}

func digestOf(data []byte) v1.Hash {
	return v1.Hash{Algorithm: "sha256", Hex: fmt.Sprintf("%x", sha256.Sum256(data))}
}

// manifest fetches a tag or a digest. It compares the body with the requested and the announced digest.
func (r *repository) manifest(ctx context.Context, id string) (*manifest, error) {
	url := r.url + "/manifests/" + id
	reply, err := r.get(ctx, url, manifestTypes)
	if err != nil {
		return nil, err
	}
	m := &manifest{raw: reply.Body, url: url}
	got := digestOf(m.raw).String()
	for _, want := range []string{id, reply.Header.Get("Docker-Content-Digest")} {
		if strings.Contains(want, ":") && want != got { // a tag has no colon
			return nil, m.fault(fmt.Errorf("the manifest is damaged or was changed: its digest is %s, expected %s", got, want))
		}
	}
	if err := json.Unmarshal(m.raw, m); err != nil || m.SchemaVersion != 2 {
		return nil, m.fault(fmt.Errorf("the reply is not an OCI or Docker v2 manifest; its type is %q", reply.Header.Get("Content-Type")))
	}
	// The body decides: mirrors send wrong content types, and no digest covers a header.
	if m.MediaType == "" {
		m.MediaType = types.OCIManifestSchema1
		if m.Manifests != nil {
			m.MediaType = types.OCIImageIndex
		}
	}
	return m, nil
}

func (m *manifest) fault(cause error) error { return &download.Error{URL: m.url, Err: cause} }

// choose returns the digest of an index's image for linux/arch.
func (m *manifest) choose(arch string) (string, error) {
	baseline := []string{"", "v1", "v8"} // other variants need newer processors
	var others []string
	for _, d := range m.Manifests {
		p := d.Platform
		if p == nil || d.Annotations["vnd.docker.reference.type"] == "attestation-manifest" {
			continue
		}
		if p.OS == "linux" && p.Architecture == arch && slices.Contains(baseline, p.Variant) {
			return d.Digest.String(), nil
		}
		others = append(others, p.String())
	}
	if others == nil {
		return "", m.fault(errors.New("the index lists no platform"))
	}
	return "", m.fault(fmt.Errorf("the image is for %s, not for linux/%s", strings.Join(others, ", "), arch))
}
