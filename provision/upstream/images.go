package upstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/bundle"
	"github.com/ha-install/ha-install/provision/registry"
	"github.com/ha-install/ha-install/provision/release"
	"github.com/ha-install/ha-install/provision/signature"
)

// kubernetesRegistry signs every image that it takes in.
const kubernetesRegistry = "registry.k8s.io/"

func (f *Fetcher) image(ref string, roles []inventory.Role) part {
	return part{name: ref, fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
		image, from, err := f.pull(ctx, ref, arch)
		if err != nil {
			return nil, err
		}
		return f.storeImage(image, bundle.Item{Roles: roles, Origin: from})
	}}
}

// etcdStep is the newest patch of the previous etcd minor, which an upgrade passes through.
func (f *Fetcher) etcdStep(repository string, floor release.Version) part {
	return part{name: "etcd " + floor.String() + " or a later patch", fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
		tags, err := f.images.Tags(ctx, repository)
		if err != nil {
			return nil, adviseOnServer(err, imagesSetting)
		}
		tag := newestPatch(tags, floor)
		if tag == "" {
			return nil, fmt.Errorf("the registry lists no such tag of %s\nwhy: an upgrade to the next etcd minor must pass through it\n"+
				"run: copy one to the mirror, or name another registry in %s", repository, imagesSetting)
		}
		image, from, err := f.pull(ctx, repository+":"+tag, arch)
		if err != nil {
			return nil, err
		}
		return f.storeImage(image, bundle.Item{Roles: masters, Origin: from, Purpose: bundle.PurposeEtcdStep})
	}}
}

// newestPatch returns the newest tag of floor's minor that is not older than floor, or "".
func newestPatch(tags []string, floor release.Version) (newest string) {
	for _, tag := range slices.Sorted(slices.Values(tags)) {
		if v, err := release.ParseEtcd(tag); err == nil && v.Major == floor.Major && v.Minor == floor.Minor && v.Patch >= floor.Patch {
			newest, floor = tag, v
		}
	}
	return newest
}

// flannelPlugin comes out of its image, because the names of its release files follow no rule.
func (f *Fetcher) flannelPlugin() part {
	return part{name: FlannelPluginImage, fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
		image, from, err := f.pull(ctx, FlannelPluginImage, arch)
		if err != nil {
			return nil, err
		}
		_, tag := splitImage(FlannelPluginImage)
		item, err := f.cache.store(plugin("flannel", tag, from), func(w io.Writer) error {
			content, err := image.ReadFile("/flannel")
			if err == nil {
				_, err = w.Write(content)
			}
			return err
		})
		return []bundle.Item{item}, err
	}}
}

func (f *Fetcher) pull(ctx context.Context, ref, arch string) (*registry.Image, bundle.Origin, error) {
	image, err := f.images.Pull(ctx, ref, arch)
	if err != nil {
		return nil, bundle.Origin{}, adviseOnServer(err, imagesSetting)
	}
	from := bundle.Origin{URL: ref, Mirror: f.settings.Mirror.Images, SHA256: strings.TrimPrefix(image.IndexDigest, "sha256:")}
	if strings.HasPrefix(ref, kubernetesRegistry) {
		name, _ := splitImage(ref)
		err = f.verify(&from, name, image.From, func() (string, error) {
			return signature.KubernetesImages.Subject, f.verifyImage(ctx, image)
		})
	}
	return image, from, err
}

// verifyImage accepts a signature of the index or of the platform's manifest, because a mirror
// may hold only one platform.
func (f *Fetcher) verifyImage(ctx context.Context, image *registry.Image) error {
	problem := errors.New("the registry has no signature for it")
	for _, digest := range slices.Compact([]string{image.IndexDigest, image.Digest}) {
		signatures, err := f.images.Signatures(ctx, image.Ref, digest)
		if err != nil {
			return adviseOnServer(err, imagesSetting)
		}
		for _, s := range signatures {
			if problem = f.trust.Image(digest, image.Ref, s.Payload, s.Signature, s.Certificate, signature.KubernetesImages); problem == nil {
				return nil
			}
		}
	}
	return problem
}

// storeImage completes item and stores the image's archive.
func (f *Fetcher) storeImage(image *registry.Image, item bundle.Item) ([]bundle.Item, error) {
	item.Path = "images/" + strings.NewReplacer("/", "_", ":", "_").Replace(image.Ref) + ".tar"
	item.Kind, item.Mode = bundle.KindImage, 0o644
	item.Images, item.Digests = []string{image.Ref}, map[string]string{image.Ref: image.Digest}
	_, item.Version = splitImage(image.Ref)
	item, err := f.cache.store(item, image.WriteArchive)
	return []bundle.Item{item}, err
}
