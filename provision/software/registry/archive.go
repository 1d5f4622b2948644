package registry

import (
	"archive/tar"
	"encoding/json"
	"fmt"
	"io"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// WriteArchive streams the image as a deterministic OCI layout tar, which `ctr images import` names Ref.
// It omits upstream's index, because ctr would look for the other platforms' blobs.
func (i *Image) WriteArchive(w io.Writer) error {
	named := i.manifest.descriptor
	named.Annotations = map[string]string{"io.containerd.image.name": i.Ref}
	index, err := json.Marshal(v1.IndexManifest{SchemaVersion: 2, MediaType: types.OCIImageIndex, Manifests: []v1.Descriptor{named}})
	if err != nil {
		return err
	}
	archive := tar.NewWriter(w)
	if err := writeEntry(archive, "oci-layout", 0o644, memoryBlob("", []byte(`{"imageLayoutVersion":"1.0.0"}`))); err != nil {
		return err
	}
	if err := writeEntry(archive, "index.json", 0o644, memoryBlob("", index)); err != nil {
		return err
	}
	written := map[string]bool{}
	for _, b := range append([]blob{i.manifest, i.config}, i.layers...) {
		name := "blobs/sha256/" + b.descriptor.Digest.Hex
		if written[name] {
			continue
		}
		written[name] = true
		if err := writeEntry(archive, name, 0o644, b); err != nil {
			return fmt.Errorf("image %s: %w", i.Ref, err)
		}
	}
	return archive.Close()
}

// writeEntry adds a file. The fixed format and time keep the bytes equal across Go versions.
func writeEntry(archive *tar.Writer, name string, mode int64, b blob) error {
	r, err := b.Compressed()
	if err != nil {
		return err
	}
	defer r.Close()
	if err := archive.WriteHeader(&tar.Header{
		Typeflag: tar.TypeReg, Name: name, Mode: mode, Size: b.descriptor.Size, ModTime: time.Unix(0, 0), Format: tar.FormatUSTAR,
	}); err != nil {
		return err
	}
	digest, _, err := v1.SHA256(io.TeeReader(r, archive))
	if err == nil && digest != b.descriptor.Digest {
		return fmt.Errorf("%s changed after its download; the next run downloads it again", b.path)
	}
	return err
}
