package node

import (
	"fmt"
	"testing"

	"github.com/ha-install/ha-install/provision/software/bundle"
)

func TestImagesOfAddonsArePinnedWhileTheBundleHasThem(t *testing.T) {
	const (
		managed = "io.cri-containerd.image=managed"
		theirs  = managed + ",io.cri-containerd.pinned=pinned"
		ours    = "ha-install.io/addon=pinned," + theirs
	)
	for name, row := range map[string]struct {
		kind           bundle.Kind // of the image in the bundle
		digest, labels string      // of the image on the host
		want           string
	}{
		"an addon's image is imported and pinned":   {bundle.KindAddonImage, "", "", "1 [shop:1] []"},
		"another build is replaced and pinned anew": {bundle.KindAddonImage, "sha256:other", ours, "1 [shop:1] []"},
		"a killed run has not pinned it":            {bundle.KindAddonImage, "sha256:platform", managed, "0 [shop:1] []"},
		"it is pinned":                              {bundle.KindAddonImage, "sha256:platform", ours, "0 [] []"},
		"the host has pulled its index":             {bundle.KindAddonImage, "sha256:index", ours, "0 [] []"},
		"somebody else's pin does not become ours":  {bundle.KindAddonImage, "sha256:platform", theirs, "0 [] []"},
		"the cluster's own image is not pinned":     {bundle.KindImage, "", "", "1 [] []"},
		"an earlier bundle's image is unpinned":     {"", "sha256:platform", ours, "0 [] [shop:1]"},
		"somebody else's pin stays":                 {"", "sha256:platform", theirs, "0 [] []"},
	} {
		listing := "REF TYPE DIGEST SIZE PLATFORMS LABELS\n"
		if row.digest != "" {
			listing += fmt.Sprintf("shop:1 application/vnd.oci.image.manifest.v1+json %s 1.2 MiB linux/amd64 %s \n", row.digest, row.labels)
		}
		var wanted []bundle.Item
		if row.kind != "" {
			wanted = []bundle.Item{{Kind: row.kind, Images: []string{"shop:1"}, Digests: map[string]string{"shop:1": "sha256:platform"}, Origin: bundle.Origin{SHA256: "index"}}}
		}
		due := compareImages(listing, wanted)
		if got := fmt.Sprint(len(due.missing), due.pin, due.unpin); got != row.want || due.none() != (len(due.explain()) == 0) {
			t.Errorf("%s: got %s and the plan %v, want %s", name, got, due.explain(), row.want)
		}
	}
}
