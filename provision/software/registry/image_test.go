package registry

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
)

func archiveOf(t *testing.T, image *Image) []byte {
	var buf bytes.Buffer
	check(t, image.WriteArchive(&buf))
	return buf.Bytes()
}

// reopen reads an image's archive with the library, and checks its name, digest and layers.
func reopen(t *testing.T, image *Image, entries int) *v1.ConfigFile {
	dir := t.TempDir()
	check(t, os.MkdirAll(filepath.Join(dir, "blobs/sha256"), 0o700))
	r := tar.NewReader(bytes.NewReader(archiveOf(t, image)))
	for h, err := r.Next(); err != io.EOF; h, err = r.Next() {
		check(t, err)
		data, _ := io.ReadAll(r)
		check(t, os.WriteFile(filepath.Join(dir, h.Name), data, 0o600))
		entries--
	}
	index, err := layout.ImageIndexFromPath(dir)
	check(t, err)
	m, err := index.IndexManifest()
	check(t, err)
	d := m.Manifests[0]
	if entries != 0 || len(m.Manifests) != 1 || d.Digest.String() != image.Digest || d.Annotations["io.containerd.image.name"] != image.Ref {
		t.Fatalf("%d entries missing, index %+v", entries, m)
	}
	read, err := index.Image(d.Digest)
	check(t, err)
	config, err := read.ConfigFile()
	check(t, err)
	layers, err := read.Layers()
	check(t, err)
	for n, l := range layers {
		if id, err := l.DiffID(); id != config.RootFS.DiffIDs[n] {
			t.Errorf("layer %d: diff ID %s, %v", n, id, err)
		}
	}
	return config
}

func TestWriteArchive(t *testing.T) {
	for _, as := range []format{docker, oci} {
		f := newFake(t)
		f.index(as, f.image(as, "linux/amd64"), f.image(as, "linux/arm64", layer("a is 1"), layer("b is 2"), layer("a is 1")))
		image := f.pull(t)
		reopen(t, image, 6)
		if !bytes.Equal(archiveOf(t, image), archiveOf(t, f.pull(t))) {
			t.Error("two pulls give different archives")
		}
		first := image.layers[0]
		check(t, os.WriteFile(first.path, make([]byte, first.descriptor.Size), 0o600))
		if image.WriteArchive(io.Discard) == nil {
			t.Error("archived a damaged layer")
		}
	}
}

func TestReadFile(t *testing.T) {
	for _, as := range []format{docker, oci} {
		f := newFake(t)
		f.image(as, "linux/arm64",
			layer("./a is old", "gone is x", "./usr/bin/etcd-3 is etcd", "./usr/bin/hard link ./usr/bin/etcd-3", "bin symlink usr/bin"),
			layer("a is new", ".wh.gone is x", "usr/bin/etcd symlink etcd-3", "opt/etcd symlink /bin/etcd", "loop symlink loop"))
		image := f.pull(t)
		for path, want := range map[string]string{"/a": "new", "a": "new", "/usr/bin/hard": "etcd", "/opt/etcd": "etcd", "/gone": "", "/bin": "", "/a/b": ""} {
			if got, err := image.ReadFile(path); string(got) != want || errors.Is(err, fs.ErrNotExist) != (want == "") {
				t.Errorf("%s: got %q, %v", path, got, err)
			}
		}
		if _, err := image.ReadFile("/loop"); !strings.Contains(fmt.Sprint(err), "too many links") {
			t.Errorf("loop: %v", err)
		}
	}
}

func TestDerive(t *testing.T) {
	files := map[string][]byte{"/usr/bin/probe": []byte("probe"), "/b": []byte("new")}
	for _, as := range []format{docker, oci} {
		f := newFake(t)
		f.image(as, "linux/arm64", layer("a is base", "b is old"))
		base := f.pull(t)
		derived, err := base.Derive("own.test/probe:1", files, []string{"/usr/bin/probe"}, "65532")
		check(t, err)
		reopen(t, base, 5)
		config := reopen(t, derived, 6)
		c := config.Config
		if got := fmt.Sprintln(c.Entrypoint, c.Cmd, c.Env, c.User, len(config.History)); got != "[/usr/bin/probe] [] [A=b] 65532 2\n" {
			t.Errorf("configuration: %s", got)
		}
		for path, want := range map[string]string{"/a": "base", "/b": "new", "/usr/bin/probe": "probe"} {
			if got, err := derived.ReadFile(path); string(got) != want {
				t.Errorf("%s: got %q, %v", path, got, err)
			}
		}
		if _, err := base.Derive(ref, map[string][]byte{"relative": nil}, nil, ""); err == nil {
			t.Error("accepted a relative path")
		}
	}
}

// A new Go or library must not change the digest that hosts already have.
func TestDerivedDigestIsStable(t *testing.T) {
	f := newFake(t)
	f.image(docker, "linux/arm64")
	derived, err := f.pull(t).Derive(ref, map[string][]byte{"/a": {1}, "/b/c": {2}}, []string{"/a"}, "1")
	check(t, err)
	if derived.Digest != "sha256:e56d55c0ba554c36c6588bc28d51fbd1daae4b9a96e12c222bd66d41e01a5c87" {
		t.Errorf("digest is %s", derived.Digest)
	}
}
