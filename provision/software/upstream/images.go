package upstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/software/bundle"
	"github.com/ha-install/ha-install/provision/software/download"
	"github.com/ha-install/ha-install/provision/software/registry"
	"github.com/ha-install/ha-install/provision/software/release"
)

// kubernetesRegistry normally signs the images that it takes in.
const kubernetesRegistry = "registry.k8s.io/"

func (f *Fetcher) image(ref string, roles []inventory.Role) part {
	return part{name: ref, sources: f.imageSources(ref), fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
		image, from, err := f.pull(ctx, ref, arch)
		if err != nil {
			return nil, err
		}
		return f.storeImage(image, bundle.Item{Roles: roles, Origin: from})
	}}
}

// ErrKubeRouter marks a server's failure to deliver kube-router, which a cluster can do without.
var ErrKubeRouter = errors.New("only NetworkPolicies need kube-router")

func (f *Fetcher) kubeRouter() part {
	p := f.image(KubeRouterImage, nodes)
	fetch := p.fetch
	p.fetch = func(ctx context.Context, arch string) ([]bundle.Item, error) {
		items, err := fetch(ctx, arch)
		if errors.As(err, new(*download.Error)) {
			err = fmt.Errorf("%w\n%w. To do without, set spec.network.cni.networkPolicy: ignore, or pass --network-policy ignore to bundle create", err, ErrKubeRouter)
		}
		return items, err
	}
	return p
}

// etcdStep is a late patch of the previous etcd minor, which an upgrade passes through.
// A mirror or a cache may have another patch than EtcdStepImage.
func (f *Fetcher) etcdStep(repository string, floor release.Version) part {
	return part{name: "etcd " + floor.String() + " or a later patch", sources: f.imageSources(EtcdStepImage), fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
		_, pinned := splitImage(EtcdStepImage)
		suits := newestPatch([]string{pinned}, floor) != ""
		if suits {
			items, err := f.storeEtcdStep(ctx, repository+":"+pinned, arch)
			if !download.IsNotFound(err) {
				return items, err
			}
		}
		tags, err := f.images.Tags(ctx, repository)
		if err != nil {
			return nil, adviseOnServer(err, f.settingOf(repository))
		}
		tag := newestPatch(tags, floor)
		if tag == "" {
			return nil, fmt.Errorf("the registry lists no such tag of %s\nwhy: an upgrade to the next etcd minor must pass through it\n"+
				"run: copy one to the mirror, or name another registry in %s", repository, f.settingOf(repository))
		}
		return f.storeEtcdStep(ctx, repository+":"+tag, arch)
	}}
}

func (f *Fetcher) storeEtcdStep(ctx context.Context, ref, arch string) ([]bundle.Item, error) {
	image, from, err := f.pull(ctx, ref, arch)
	if err != nil {
		return nil, err
	}
	return f.storeImage(image, bundle.Item{Roles: masters, Origin: from, Purpose: bundle.PurposeEtcdStep})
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
	return part{name: FlannelPluginImage, sources: f.imageSources(FlannelPluginImage), fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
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

// storeImage completes item and stores the image's archive.
func (f *Fetcher) storeImage(image *registry.Image, item bundle.Item) ([]bundle.Item, error) {
	item.Path = "images/" + strings.NewReplacer("/", "_", ":", "_").Replace(image.Ref) + ".tar"
	item.Kind, item.Mode = bundle.KindImage, 0o644
	item.Images, item.Digests = []string{image.Ref}, map[string]string{image.Ref: image.Digest}
	_, item.Version = splitImage(image.Ref)
	item, err := f.cache.store(item, image.WriteArchive)
	return []bundle.Item{item}, err
}
