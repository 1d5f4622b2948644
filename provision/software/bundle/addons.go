package bundle

import (
	"context"
	"fmt"
	"io"
	"path"
	"regexp"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/inventory/usertext"
)

// The kinds of the items for spec.addons.
const (
	KindAddon Kind = "addon" // a downloaded manifest or chart, for no host
	// KindAddonImage is like KindImage. It stands apart, so that an addon's etcd is not taken for the cluster's.
	KindAddonImage Kind = "addon-image"
)

// addonImagePattern also takes a name with a digest.
var addonImagePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._/:@-]*$`)

func (i Item) isImage() bool { return i.Kind == KindImage || i.Kind == KindAddonImage }

// AddonImages returns the addons' images for a host with the roles.
func (b *Bundle) AddonImages(roles ...inventory.Role) []Item {
	return b.pick(roles, func(item Item) bool { return item.Kind == KindAddonImage })
}

// AddonFile returns the verified content of the addon's file with that name. It returns nil if the bundle
// has none, or if sum is set and is not the file's.
func (b *Bundle) AddonFile(ctx context.Context, name, sum string) ([]byte, error) {
	for _, item := range b.manifest.Items {
		if item.Kind != KindAddon || path.Base(item.Path) != name || sum != "" && sum != item.SHA256 {
			continue
		}
		if err := usertext.ManifestLimit.Check(item.Path, item.Size); err != nil {
			return nil, err
		}
		if err := b.verify(ctx, item); err != nil {
			return nil, fmt.Errorf("%s in the bundle is damaged: %w", item.Path, err)
		}
		r := b.Reader(item)
		defer func() { _ = r.Close() }() // it was only read
		return io.ReadAll(r)
	}
	return nil, nil
}
