package registry

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"golang.org/x/sync/errgroup"
)

// Image is a verified image of one platform. Its layers are files in the download cache.
type Image struct {
	Ref         string // as asked
	From        string // as fetched
	IndexDigest string // what the tag points to; equals Digest if there is no index
	Digest      string // of the platform's manifest

	manifest, config blob
	layers           []blob
}

// Pull fetches the image for linux/arch and checks every digest.
// It always asks the registry for manifests; only blobs are cached.
func (c *Client) Pull(ctx context.Context, ref, arch string) (*Image, error) {
	parsed, err := name.ParseReference(ref)
	if err != nil {
		return nil, err
	}
	return read(ctx, c, parsed.Context(), func(repo *repository) (*Image, error) { return repo.pull(ctx, ref, parsed.Identifier(), arch) })
}

// Digest returns what a reference points to. It fetches no layer.
func (c *Client) Digest(ctx context.Context, ref string) (string, error) {
	parsed, err := name.ParseReference(ref)
	if err != nil {
		return "", err
	}
	return read(ctx, c, parsed.Context(), func(repo *repository) (string, error) {
		m, err := repo.manifest(ctx, parsed.Identifier())
		if err != nil {
			return "", err
		}
		return digestOf(m.raw).String(), nil
	})
}

func (r *repository) pull(ctx context.Context, ref, id, arch string) (*Image, error) {
	m, err := r.manifest(ctx, id)
	if err != nil {
		return nil, err
	}
	image := &Image{Ref: ref, From: r.name.Tag(id).Name(), IndexDigest: digestOf(m.raw).String()}
	if id == image.IndexDigest {
		image.From = r.name.Digest(id).Name()
	}
	if m.MediaType.IsIndex() {
		if id, err = m.choose(arch); err != nil {
			return nil, err
		}
		if m, err = r.manifest(ctx, id); err != nil {
			return nil, err
		}
	}
	image.manifest = memoryBlob(m.MediaType, m.raw)
	image.Digest = image.manifest.descriptor.Digest.String()
	if image.config, err = r.config(ctx, m, arch); err != nil {
		return nil, err
	}
	if image.layers, err = r.layers(ctx, m); err != nil {
		return nil, err
	}
	return image, nil
}

// config fetches an image's configuration and checks its platform.
func (r *repository) config(ctx context.Context, m *manifest, arch string) (blob, error) {
	if !m.MediaType.IsImage() || !m.Config.MediaType.IsConfig() {
		return blob{}, m.fault(fmt.Errorf("not a container image: the manifest's type is %q, the configuration's is %q", m.MediaType, m.Config.MediaType))
	}
	data, err := r.document(ctx, m, m.Config)
	if err != nil {
		return blob{}, err
	}
	var config v1.ConfigFile
	if err := json.Unmarshal(data, &config); err != nil {
		return blob{}, m.fault(fmt.Errorf("invalid image configuration: %w", err))
	}
	if config.OS != "linux" || config.Architecture != arch {
		return blob{}, m.fault(fmt.Errorf("the image is for %s/%s, not for linux/%s", config.OS, config.Architecture, arch))
	}
	return memoryBlob(m.Config.MediaType, data), nil
}

func (r *repository) layers(ctx context.Context, m *manifest) ([]blob, error) {
	layers := make([]blob, len(m.Layers))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(32) // each waiting download holds a lock file open
	for n, d := range m.Layers {
		group.Go(func() (err error) {
			layers[n], err = r.blob(ctx, m, d)
			return err
		})
	}
	return layers, group.Wait()
}
