package registry

import (
	"archive/tar"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

const (
	maxLinks    = 16
	maxFileSize = 1e9 // a small layer can unpack to any size
)

// ReadFile returns a file of the flattened layers, as ExtractFile finds it.
func (i *Image) ReadFile(path string) (data []byte, err error) {
	image, err := partial.CompressedToImage(imageCore{i})
	if err != nil {
		return nil, err
	}
	err = ExtractFile(image, path, func(r io.Reader) (err error) {
		data, err = io.ReadAll(r)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("image %s: %w", i.Ref, err)
	}
	return data, nil
}

// ExtractFile passes a regular file of an image's flattened layers to read. It follows symbolic
// and hard links by name. If there is no such file, the error is fs.ErrNotExist.
func ExtractFile(image v1.Image, file string, read func(io.Reader) error) (err error) {
	next := path.Join("/", file)
	for range maxLinks {
		if next, err = scan(image, next, read); err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		if next == "" {
			return nil
		}
	}
	return fmt.Errorf("%s: too many links", file)
}

// scan reads the file, or returns the path that a link leads to.
func scan(image v1.Image, file string, read func(io.Reader) error) (next string, err error) {
	flat := mutate.Extract(image)
	defer flat.Close()
	archive := tar.NewReader(flat)
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			_, err := io.Copy(io.Discard, flat) // Extract reports a broken layer after the end of the tar
			return "", cmp.Or(err, fs.ErrNotExist)
		}
		if err != nil {
			return "", err
		}
		name := path.Join("/", h.Name)
		rest, onPath := strings.CutPrefix(file+"/", name+"/")
		switch {
		case !onPath:
		case h.Typeflag == tar.TypeSymlink && !path.IsAbs(h.Linkname):
			return path.Join(path.Dir(name), h.Linkname, rest), nil
		case h.Typeflag == tar.TypeSymlink, h.Typeflag == tar.TypeLink:
			return path.Join("/", h.Linkname, rest), nil
		case h.Typeflag == tar.TypeReg && rest == "":
			if h.Size > maxFileSize {
				return "", fmt.Errorf("the file is too large: %d bytes", h.Size)
			}
			return "", read(archive)
		}
	}
}

// imageCore is an Image as a partial.CompressedImageCore.
type imageCore struct{ *Image }

func (c imageCore) RawConfigFile() ([]byte, error)      { return c.config.data, nil }
func (c imageCore) RawManifest() ([]byte, error)        { return c.manifest.data, nil }
func (c imageCore) MediaType() (types.MediaType, error) { return c.manifest.MediaType() }

func (c imageCore) LayerByDigest(digest v1.Hash) (partial.CompressedLayer, error) {
	for _, b := range c.layers {
		if b.descriptor.Digest == digest {
			return b, nil
		}
	}
	return nil, fmt.Errorf("the image has no layer %s", digest)
}
