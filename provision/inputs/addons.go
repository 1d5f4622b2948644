package inputs

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"

	"github.com/ha-install/ha-install/inventory"
	"github.com/ha-install/ha-install/provision/addonsource"
	"github.com/ha-install/ha-install/provision/download"
	"github.com/ha-install/ha-install/provision/session"
	"github.com/ha-install/ha-install/provision/upstream"
)

func addonLoader(s *session.Session) addonsource.Loader {
	return addonsource.Loader{Kubernetes: s.Cluster.Spec.Kubernetes.Version, Path: s.Path}
}

// Addons reads and downloads the inventory's addons.
func Addons(ctx context.Context, s *session.Session) (all []*addonsource.Source, err error) {
	if len(s.Cluster.Spec.Addons) == 0 {
		return nil, nil
	}
	cache, err := upstream.CacheDir()
	if err != nil {
		return nil, err
	}
	loader := addonLoader(s)
	loader.Downloads = download.New(download.Options{Cache: filepath.Join(cache, "downloads")})
	if all, err = loader.LoadAll(ctx, s.Cluster.Spec.Addons); err == nil {
		return all, nil
	}
	absent, wrong := CheckAddons(s) // it knows the lines of the inventory
	return nil, cmp.Or(inventory.Join(append(absent, wrong...)...), err)
}

// CheckAddons is CheckFiles for the addons that need no download. It stands apart, so that a missing
// chart keeps nobody from replacing a master.
func CheckAddons(s *session.Session) (absent, wrong []inventory.Issue) {
	f := &fileCheck{session: s}
	for i, a := range s.Cluster.Spec.Addons {
		if a.IsURL() {
			continue
		}
		if _, err := addonLoader(s).Read(a, s.Path(a.Source())); err != nil {
			f.add(fmt.Sprintf("spec.addons[%d]", i), err, "a relative path starts at the inventory's directory")
		}
	}
	return f.absent, f.wrong
}
