package registry

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// Derive returns a new image with one more layer, which holds the files by absolute path with mode 0755.
// It sets the entrypoint and the user, and clears Cmd. From still names the base image.
// The layer is uncompressed, so the digest does not depend on Go's version.
func (i *Image) Derive(ref string, files map[string][]byte, entrypoint []string, user string) (*Image, error) {
	if _, err := name.ParseReference(ref); err != nil {
		return nil, err
	}
	data, err := packLayer(files)
	if err != nil {
		return nil, fmt.Errorf("image %s: %w", ref, err)
	}
	mediaType := i.manifest.descriptor.MediaType
	layer := memoryBlob(types.OCIUncompressedLayer, data)
	if mediaType == types.DockerManifestSchema2 {
		layer.descriptor.MediaType = types.DockerUncompressedLayer
	}

	var config v1.ConfigFile
	if err := json.Unmarshal(i.config.data, &config); err != nil {
		return nil, err
	}
	config.Config.Entrypoint, config.Config.Cmd, config.Config.User = entrypoint, nil, user
	config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, layer.descriptor.Digest)
	if len(config.History) > 0 { // a history lists every layer or none
		config.History = append(config.History, v1.History{Created: config.Created, CreatedBy: "ha-install"})
	}
	if data, err = json.Marshal(config); err != nil {
		return nil, err
	}
	derived := &Image{Ref: ref, From: i.From, config: memoryBlob(i.config.descriptor.MediaType, data),
		layers: append(slices.Clone(i.layers), layer)}

	m := v1.Manifest{SchemaVersion: 2, MediaType: mediaType, Config: derived.config.descriptor}
	for _, b := range derived.layers {
		m.Layers = append(m.Layers, b.descriptor)
	}
	if data, err = json.Marshal(m); err != nil {
		return nil, err
	}
	derived.manifest = memoryBlob(mediaType, data)
	derived.Digest = derived.manifest.descriptor.Digest.String()
	derived.IndexDigest = derived.Digest
	return derived, nil
}

// packLayer writes no directories: containerd creates missing ones, and an entry would
// replace the owner and mode of the base image's.
func packLayer(files map[string][]byte) ([]byte, error) {
	var buf bytes.Buffer
	archive := tar.NewWriter(&buf)
	for _, file := range slices.Sorted(maps.Keys(files)) {
		if !path.IsAbs(file) || path.Clean(file) != file || file == "/" {
			return nil, fmt.Errorf("invalid file name %q: expected a clean absolute path", file)
		}
		if err := writeEntry(archive, file[1:], 0o755, memoryBlob("", files[file])); err != nil {
			return nil, err
		}
	}
	err := archive.Close()
	return buf.Bytes(), err
}
