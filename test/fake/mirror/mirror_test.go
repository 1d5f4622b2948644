package mirror_test

import (
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/ha-install/ha-install/provision/software/distribution"
	"github.com/ha-install/ha-install/provision/software/upstream"
	"github.com/ha-install/ha-install/test/fake/mirror"
	"github.com/ha-install/ha-install/test/fake/mirror/miniature"
)

func TestPublishingOneArchitectureKeepsTheOther(t *testing.T) {
	m, arm, debian := miniature.New(t), mirror.Architectures{"arm64"}, distribution.All()[0]
	programs := mirror.Files{}
	for _, name := range []string{"containerd", "containerd-shim-runc-v2", "ctr", "runc", "etcdctl", "etcdutl", "flannel"} {
		programs[name] = []byte("for arm64")
	}
	updates := debian.Repositories("arm64")[1]
	if err := errors.Join(
		m.Containerd(upstream.Containerd, arm, programs), m.Runc(upstream.Runc, arm, programs), m.Etcd("v3.7.5", arm, programs),
		m.Image(mirror.Image{Ref: upstream.FlannelPluginImage, Layers: [][]byte{mirror.Tar("", programs)}}, arm),
		m.Suite(updates.URL, updates.Suite, arm, "\n", nil),
	); err != nil {
		t.Fatal(err)
	}
	miniature.Serve(t, m, m)
	fetcher, err := upstream.New(upstream.Options{})
	if err != nil {
		t.Fatal(err)
	}
	b, err := fetcher.Fetch(t.Context(), upstream.Request{
		Kubernetes: miniature.Version, Architectures: miniature.Both, Distributions: []*distribution.Distribution{debian}, Flannel: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	var changed []string
	for _, item := range b.Manifest().Items {
		r := b.Reader(item)
		content, err := io.ReadAll(r)
		if err := errors.Join(err, r.Close()); err != nil {
			t.Fatal(err)
		}
		if string(content) == "for arm64" {
			changed = append(changed, item.Arch)
		}
	}
	if !slices.Equal(changed, slices.Repeat(arm, len(programs))) {
		t.Errorf("the new programs are in the software for %q, want %d for arm64", changed, len(programs))
	}
}
