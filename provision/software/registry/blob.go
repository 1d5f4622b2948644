package registry

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/ha-install/ha-install/provision/software/download"
)

const maxDocument = 8e6 // bytes of a configuration or a signature's payload

// blob is a part of an image, in the cache or in memory. It is a partial.CompressedLayer.
type blob struct {
	descriptor v1.Descriptor
	path       string
	data       []byte // if path is empty
}

func memoryBlob(mediaType types.MediaType, data []byte) blob {
	return blob{descriptor: v1.Descriptor{MediaType: mediaType, Size: int64(len(data)), Digest: digestOf(data)}, data: data}
}

func (b blob) Digest() (v1.Hash, error)            { return b.descriptor.Digest, nil }
func (b blob) Size() (int64, error)                { return b.descriptor.Size, nil }
func (b blob) MediaType() (types.MediaType, error) { return b.descriptor.MediaType, nil }

func (b blob) Compressed() (io.ReadCloser, error) {
	if b.path == "" {
		return io.NopCloser(bytes.NewReader(b.data)), nil
	}
	return os.Open(b.path)
}

// blob downloads a blob that m lists.
func (r *repository) blob(ctx context.Context, m *manifest, d v1.Descriptor) (blob, error) {
	path, err := r.download.File(ctx, download.File{
		URL: r.url + "/blobs/" + d.Digest.String(), SHA256: d.Digest.Hex, Size: d.Size, Transport: r.transport,
	})
	if err != nil {
		return blob{}, r.adviseLogin(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		return blob{}, err
	}
	if info.Size() != d.Size { // containerd would reject it, but only on the host
		return blob{}, m.fault(fmt.Errorf("%s has %d bytes, the manifest says %d", d.Digest, info.Size(), d.Size))
	}
	return blob{descriptor: d, path: path}, nil
}

// document downloads and reads a small blob that m lists.
func (r *repository) document(ctx context.Context, m *manifest, d v1.Descriptor) ([]byte, error) {
	if d.Size > maxDocument {
		return nil, m.fault(fmt.Errorf("%s is too large: %d bytes", d.Digest, d.Size))
	}
	b, err := r.blob(ctx, m, d)
	if err != nil {
		return nil, err
	}
	return os.ReadFile(b.path)
}
