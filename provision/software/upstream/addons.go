package upstream

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/ha-install/ha-install/provision/software/bundle"
)

// Addons is what a bundle holds for spec.addons.
type Addons struct {
	Files  []AddonFile
	Images []string // as containerd names them
}

// AddonFile is a manifest or a chart that was downloaded.
type AddonFile struct {
	Name     string // in the bundle
	Location string // without secrets
	Version  string // optional
	Content  []byte
}

// withAddons adds the addons' parts to the cluster's own, which may have some of the images.
func (f *Fetcher) withAddons(own []part, addons Addons) []part {
	all := slices.Clone(own)
	for _, file := range addons.Files {
		all = append(all, f.addonFile(file))
	}
	for _, ref := range sortedSet(addons.Images) {
		if ref != ProbeImage && !slices.ContainsFunc(own, func(p part) bool { return p.name == ref }) {
			all = append(all, f.addonImage(ref))
		}
	}
	return all
}

func (f *Fetcher) addonFile(file AddonFile) part {
	sum := fmt.Sprintf("%x", sha256.Sum256(file.Content))
	return part{name: fmt.Sprintf("addon %s %.16s", file.Name, sum), fetch: func(context.Context, string) ([]bundle.Item, error) {
		item, err := f.cache.store(bundle.Item{
			Path: "addons/" + file.Name, Kind: bundle.KindAddon, Version: cmp.Or(file.Version, "-"), Mode: 0o644,
			Origin: bundle.Origin{URL: file.Location, SHA256: sum},
		}, copying(bytes.NewReader(file.Content)))
		return []bundle.Item{item}, err
	}}
}

// addonImage checks digests but no signature, as a host that pulls the image would.
//
// A name with a digest may be that of an index. The archive has one platform under that name, which is all
// that containerd looks up.
func (f *Fetcher) addonImage(ref string) part {
	return part{name: "addon image " + ref, changes: !strings.Contains(ref, "@"), fetch: func(ctx context.Context, arch string) ([]bundle.Item, error) {
		image, err := f.images.Pull(ctx, ref, arch)
		if err != nil {
			return nil, adviseOnServer(err, f.settingOf(ref))
		}
		from := bundle.Origin{URL: ref, Mirror: f.mirrorOf(ref), SHA256: strings.TrimPrefix(image.IndexDigest, "sha256:")}
		items, err := f.storeImage(image, bundle.Item{Roles: nodes, Origin: from})
		items[0].Kind, items[0].Path = bundle.KindAddonImage, "addons/"+items[0].Path
		return items, err
	}}
}
