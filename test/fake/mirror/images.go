package mirror

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/klauspost/compress/zstd"

	"github.com/ha-install/ha-install/provision/software/signature"
)

// Image is a container image to publish.
type Image struct {
	Ref        string
	Layers     [][]byte // tar archives
	Entrypoint []string
	Cmd        []string
	User       string
	// Zstd makes an OCI image, which hosts import much faster. Kubernetes publishes
	// Docker manifest lists with gzip layers.
	Zstd bool
}

type format struct {
	index, manifest, config, layer types.MediaType
	compress                       func([]byte) []byte
}

var (
	docker = format{types.DockerManifestList, types.DockerManifestSchema2, types.DockerConfigJSON, types.DockerLayer, zip}
	oci    = format{types.OCIImageIndex, types.OCIManifestSchema1, types.OCIConfigJSON, types.OCILayerZStd, func(layer []byte) []byte {
		w, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest)) // the option is valid
		return w.EncodeAll(layer, nil)
	}}
)

// Image publishes an image, and signs it if registry.k8s.io would.
func (m *Mirror) Image(img Image, all Architectures) error {
	f, blobs := docker, Files{}
	if img.Zstd {
		f = oci
	}
	config := v1.ConfigFile{OS: "linux", RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{
		Entrypoint: img.Entrypoint, Cmd: img.Cmd, User: img.User, Env: []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"},
	}}
	manifest := v1.Manifest{SchemaVersion: 2, MediaType: f.manifest}
	for _, layer := range img.Layers {
		config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, v1.Hash{Algorithm: "sha256", Hex: sum(layer)})
		manifest.Layers = append(manifest.Layers, blobs.add(f.layer, f.compress(layer)))
	}
	index := v1.IndexManifest{SchemaVersion: 2, MediaType: f.index}
	for _, arch := range append([]string{"s390x"}, all...) { // the first entry is never the right one
		config.Architecture = arch
		manifest.Config = blobs.add(f.config, encode(config))
		entry := blobs.add(f.manifest, encode(manifest))
		entry.Platform = &v1.Platform{OS: "linux", Architecture: arch}
		index.Manifests = append(index.Manifests, entry)
	}
	host, rest, _ := strings.Cut(img.Ref, "/")
	repository, tag, _ := strings.Cut(rest, ":")
	if err := m.keepOthers(&index, repository, tag); err != nil {
		return err
	}
	digest := blobs.add(f.index, encode(index)).Digest
	tags := Files{tag: []byte(digest.Hex)}
	if host == "registry.k8s.io" {
		signed, err := m.signImage(blobs, img.Ref, digest)
		if err != nil {
			return err
		}
		tags["sha256-"+digest.Hex+".sig"] = []byte(signed.Hex)
	}
	if err := m.put("blobs", blobs); err != nil {
		return err
	}
	return m.put("tags/"+repository, tags)
}

// keepOthers adds to an index the architectures that only the tag's present index has.
func (m *Mirror) keepOthers(index *v1.IndexManifest, repository, tag string) error {
	digest, err := os.ReadFile(filepath.Join(m.dir, "tags", repository, tag))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	var present v1.IndexManifest
	content, err := os.ReadFile(filepath.Join(m.dir, "blobs", string(digest)))
	if err == nil {
		err = json.Unmarshal(content, &present)
	}
	for _, entry := range present.Manifests {
		if !slices.ContainsFunc(index.Manifests, func(d v1.Descriptor) bool { return d.Platform.Architecture == entry.Platform.Architecture }) {
			index.Manifests = append(index.Manifests, entry)
		}
	}
	return err
}

// signImage adds cosign's manifest to blobs.
func (m *Mirror) signImage(blobs Files, ref string, digest v1.Hash) (v1.Hash, error) {
	payload, sig, cert, err := m.signer.Image(ref, digest.String(), signature.KubernetesImages)
	layer := blobs.add("application/vnd.dev.cosign.simplesigning.v1+json", payload)
	layer.Annotations = map[string]string{"dev.cosignproject.cosign/signature": sig, "dev.sigstore.cosign/certificate": cert}
	manifest := v1.Manifest{SchemaVersion: 2, MediaType: oci.manifest, Config: blobs.add(oci.config, []byte("{}")), Layers: []v1.Descriptor{layer}}
	return blobs.add(oci.manifest, encode(manifest)).Digest, err
}

// Refer makes a signed in-toto statement the only referrer of a published image.
func (m *Mirror) Refer(ref, predicate, subject string) error {
	_, rest, _ := strings.Cut(ref, "/")
	repository, tag, _ := strings.Cut(rest, ":")
	digest, err := os.ReadFile(filepath.Join(m.dir, "tags", repository, tag))
	if err != nil {
		return err
	}
	bundle, err := m.signer.Statement(predicate, map[string]string{subject: string(digest)}, signature.KubernetesImages)
	if err != nil {
		return err
	}
	blobs := Files{}
	manifest := v1.Manifest{SchemaVersion: 2, MediaType: oci.manifest, Config: blobs.add("application/vnd.oci.empty.v1+json", []byte("{}")),
		Layers: []v1.Descriptor{blobs.add("application/vnd.dev.sigstore.bundle.v0.3+json", bundle)}}
	list := blobs.add(oci.index, encode(v1.IndexManifest{SchemaVersion: 2, MediaType: oci.index, Manifests: []v1.Descriptor{blobs.add(oci.manifest, encode(manifest))}}))
	if err := m.put("blobs", blobs); err != nil {
		return err
	}
	return m.put("tags/"+repository, Files{"sha256-" + string(digest): []byte(list.Digest.Hex)})
}

// add keeps content under its sum.
func (f Files) add(mediaType types.MediaType, content []byte) v1.Descriptor {
	digest := v1.Hash{Algorithm: "sha256", Hex: sum(content)}
	f[digest.Hex] = content
	return v1.Descriptor{MediaType: mediaType, Size: int64(len(content)), Digest: digest}
}

func encode[T v1.ConfigFile | v1.Manifest | v1.IndexManifest](document T) []byte {
	data, _ := json.Marshal(&document) // these types always encode
	return data
}
