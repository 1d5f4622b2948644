package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/ha-install/ha-install/inventory/usertext"
)

// Chart downloads the archive of a Helm chart into the cache, and returns its path. The archive must have
// the SHA-256 sum, unless that is empty.
func (c *Client) Chart(ctx context.Context, ref, sum string) (string, error) {
	parsed, err := onNamedHost(ref)
	if err != nil {
		return "", err
	}
	return read(ctx, c, parsed.Context(), func(repo *repository) (string, error) {
		m, err := repo.manifest(ctx, parsed.Identifier())
		if err != nil {
			return "", err
		}
		i := slices.IndexFunc(m.Layers, isChart)
		if i < 0 {
			return "", m.fault(errors.New("it is not a Helm chart"))
		}
		if got := m.Layers[i].Digest.Hex; sum != "" && got != sum {
			return "", m.fault(fmt.Errorf("the chart has the sha256 %s, expected %s", got, sum))
		}
		if err := usertext.ManifestLimit.Check("the chart", m.Layers[i].Size); err != nil {
			return "", err
		}
		archive, err := repo.blob(ctx, m, m.Layers[i])
		return archive.path, err
	})
}

func isChart(layer v1.Descriptor) bool {
	return layer.MediaType == "application/vnd.cncf.helm.chart.content.v1.tar+gzip" || layer.MediaType == "application/tar+gzip" // before Helm 3.7
}

// onNamedHost takes the first part of a reference for the registry. An image's name without a dot there
// is an account on Docker Hub, which may be anybody's.
func onNamedHost(ref string) (name.Reference, error) {
	host, rest, _ := strings.Cut(ref, "/")
	registry, err := name.NewRegistry(host)
	if err != nil {
		return nil, err
	}
	parsed, err := name.ParseReference("registry.invalid/" + rest)
	if err != nil {
		return nil, fmt.Errorf("%s is not the address of a chart", ref)
	}
	repository := registry.Repo(parsed.Context().RepositoryStr())
	if _, byDigest := parsed.(name.Digest); byDigest {
		return repository.Digest(parsed.Identifier()), nil
	}
	return repository.Tag(parsed.Identifier()), nil
}
